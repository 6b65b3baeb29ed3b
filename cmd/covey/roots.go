package main

// The binary carries Mozilla's root certificates for systems that have none, such as a
// container built from scratch. Without roots no MTA-STS policy, smarthost or database can be
// verified. The import is here and not in package node because a program may set fallback
// roots only once, and one that embeds a node may have its own.
import _ "golang.org/x/crypto/x509roots/fallback"
