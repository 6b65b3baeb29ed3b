// Package model tests the whole product against a model that knows people, not addresses.
//
// A run starts an in-process cluster and performs a sequence of steps, such as "rename p1 ann@b.test"
// or "receive m4 staff@a.test", through the command line, the admin socket, SMTP, submission,
// ManageSieve, IMAP, CalDAV and CardDAV. It checks that:
//
//  1. no message, bounce or notice reaches a person whom it was not meant for;
//  2. every acknowledged message is in a mailbox, queued, recoverable, bounced, or purged;
//  3. repeating an undelete, restore or import changes nothing, and none of them makes duplicates;
//  4. nothing new is sent or opened in the name of a disabled or removed account;
//  5. every list pages to its end, with each row once;
//  6. a full mailbox or a hold delays only its own mail, loses none, and its user is told;
//  7. each event and contact has its last acknowledged content, stays with its person and is never mail;
//  8. a device that follows sync tokens ends with the same objects as a listing;
//  9. each change of a meeting reaches its participants once, and only they can make one.
//
// The model holds a lower and an upper bound for the copies of each message in each mailbox. The
// bounds are equal where Covey's documentation leaves one outcome. They differ where it leaves
// several, as in a forwarding loop or while a shard is down.
//
// Other runs have an operator and its customers in place of people (provider*.go). The customers' admins
// call the HTTP API with their own tokens. The model does not predict what a request does, but reads every
// domain after each step. It checks that no customer exceeds its plan, undoes what the operator imposed,
// or gets, sees or changes what is another's. These runs leave out the console's pages, the operations
// that the API lacks, and domain aliases.
//
// A step that does not apply to the model's state is skipped, so every subsequence of a sequence is
// valid too, and a failing sequence can be shortened by leaving steps out. To add an operation, write
// a method that performs it and updates the model, and add a row to the table in operations.go.
//
// The package does not cover the web front ends other than for snoozing, external account sources, or crashes in the
// middle of an operation. The chaos tests cover crashes.
package model
