// Package module implements both versions of the paper's interface module (the per-node server that
// routes mail to mailboxes), and the local delivery agent that an MTA runs for each message. It
// exists only for the comparison. Do not store real mail in it.
//
// Each node runs a module. Each mailbox is a file on one node, HOME/NN/{serial mod
// 300}/userID/mbox, with a file of message summaries next to it.
//
// In version 1, the agent passes the message to the module on its own node. Receiving threads,
// which the paper calls node threads, add incoming messages to a work list. There is one for each
// peer and one for the agents. A fixed number of operation threads process the list. They look up
// the account and either store the message or forward it to the module on the mailbox's node, which
// replies once it is saved. Operations on one mailbox are serialized. The paper's data and auth
// threads are omitted, because they serve webmail, POP and IMAP rather than the MTA.
//
// In version 2, the agent asks its node's location query thread where the mailbox is, and sends the
// message directly to that node. There, the node thread for the sending node receives and stores
// messages one at a time. There is no work list and no intermediate copy.
//
// # Wire format
//
// A message consists of the data length (4 bytes, big endian), an ID (8), the lengths of the sender
// and user (2 each), and then the sender, user and data. The reply is the ID (8) and an exit code
// from sysexits.h (1). A location query is the user name followed by LF. The reply is the network,
// a space, the address and LF, or only LF if the user does not exist.
package module
