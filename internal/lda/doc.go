// Package lda is Covey's local delivery agent, covey-deliver or covey deliver. An MTA runs it with
// a message on standard input. It passes the message to a node over LMTP and stores nothing itself.
//
//	covey-deliver -f SENDER RCPT <message
//	covey-deliver -l                         LMTP on standard input and output
//
// # Input
//
// [Flags] lists the flags. They include those of dovecot-lda (-a -c -d -e -f -k -m -o -p -r),
// mail.local (-7 -B -b -D -d -f -h -l -r -s) and procmail as sendmail calls it (-a -d -t -Y), so
// existing command lines keep working. Flags that do not apply are ignored, and mail always goes to
// the inbox. If the command line names no recipient, the agent uses the environment variables
// RECIPIENT, SENDER and DOMAIN, which Postfix's local(8), Exim's pipe transport and OpenSMTPD set.
//
// The message may start with an mbox "From " line and a Return-Path field. They are removed, and
// supply the sender if -f is not given. Lines may end in LF or CRLF, and the last line may be
// unterminated. NUL bytes, which no message may contain, are dropped.
//
// # Exit codes
//
// The exit codes come from sysexits.h ([ExitCodes]). MTAs retry after 75, and Exim also after 73;
// any other failure bounces the message. So every problem that may be fixed gives 75, including a
// node that is down or a configuration that names no node, and only a node's reply rejects a
// message permanently. The reason is written to standard error as one line that starts with an RFC
// 3463 status code, which Postfix copies into its bounce. For an invalid command line that code is
// 4.3.5, so Postfix keeps the message despite the exit code.
//
// All recipients share one exit code. If any of them is deferred, the code is 75; if that is known
// before the message is sent, no recipient gets it yet. For many recipients, -l is better, because
// each gets its own reply.
//
// # Choosing a node
//
// With --via node, the message goes to the local node, which forwards it. With --via owner, the
// agent asks the local node where the mailbox is (the "transport" map of its socketmap listener)
// and delivers there directly. If that node does not respond, the message is deferred (75). If the
// lookup fails, the local node gets the message.
//
// The agent finds the local node as the other commands do: from [listen] lmtp and socketmap in its
// configuration, or the variables COVEY_LISTEN_LMTP and COVEY_LISTEN_SOCKETMAP. On a host without a
// node, the configuration file needs only these keys, set to the addresses of remote nodes, which
// are tried in turn.
//
// The message is streamed as it arrives, and the final dot is sent only at the end of standard
// input. After a read error, a signal or five minutes without input, no node has the message.
package lda

// About describes the agent in its help.
const About = `Delivers a message from standard input to Covey. It is run by an MTA such as sendmail, Postfix, Exim or OpenSMTPD.`

// ExitCodes describes the agent's exit codes in its help.
const ExitCodes = `0 delivered; 64 invalid command line; 65 message too large or malformed;
67 no such user; 69 rejected; 73 mailbox does not accept mail; 75 temporary failure;
77 not permitted (such as mail for other domains); 78 node configuration error.`
