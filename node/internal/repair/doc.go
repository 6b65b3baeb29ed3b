// Package repair replaces a damaged database with a copy from the other replicas.
//
// A node records its own findings in a Ledger, and reports them to all other nodes every second. A
// damaged replica hands over its leadership, but keeps voting if it can, so that two dormant faults cause
// no outage. The repair then has these steps:
//
//  1. The shard's leader has every remaining voter check its pages and bodies, and removes the replica
//     from the membership. It keeps the replica out for as long as the node reports it.
//  2. The node stops the replica, and has the leader confirm the removal again. A stopped replica
//     acknowledges nothing, so no later leader can come to rely on its log.
//  3. The node drops the replica, except for its term, vote and last position, and sets the file aside.
//  4. The leader adds an empty learner, sends it a snapshot and promotes it, as when a shard moves.
//
// Leaders store nothing: a new one starts again from the reports. Every service of a node uses the
// directory, so its step 3 takes place during a restart; see Startup.
//
// Keeping the log and replacing only the database would need a second way to install snapshots, because
// Raft ignores one at or below the commit index.
package repair
