package directory

import (
	"fmt"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/wire"
)

// An encoded command starts with a format version byte and a type byte. The fields follow in struct
// order. Optional fields are preceded by a boolean, and times are Unix seconds. A command uses the
// lowest version that can represent it, so commands in existing logs keep their encoding.
const (
	version1  = 1
	version2  = 2  // nodes and the shard map
	version3  = 3  // disk stamps
	version4  = 4  // DKIM keys
	version5  = 5  // cluster-wide configuration values (SetText)
	version6  = 6  // profiles, and external accounts and aliases
	version7  = 7  // authenticators
	version8  = 8  // reserved account IDs
	version9  = 9  // retained, renamed and migrating accounts, and loading dumps
	version10 = 10 // recovery and eras
	version11 = 11 // forwarding, and large and restricted aliases
	version12 = 12 // new shards, account moves and administration
	version13 = 13 // shared mailboxes
	version14 = 14 // references to accounts
	version15 = 15 // controls of accounts
	version16 = 16 // standbys
	version17 = 17 // invitations and lists
	version18 = 18 // exceptions to lists of everyone
	version19 = 19 // routes, accounts on the old server, the languages of domains, colleagues and calendar shares
	version20 = 20 // the settings of domains in rows, and the options of routes
	version21 = 21 // the finalization of an upgrade
	version22 = 22 // the named options of domains, and application routes
	version23 = 23 // hosted domains
	version24 = 24 // mail rules

	newestVersion = byte(len(versionFeatures) - 1)
)

// versionFeatures holds the feature that introduced each version. Once it is on, all nodes can decode
// the version.
var versionFeatures = [...]feature.Feature{
	version3:  feature.DiskStamps,
	version4:  feature.DKIM,
	version5:  feature.ClusterSettings,
	version6:  feature.ExternalAccounts,
	version7:  feature.Authenticators,
	version8:  feature.ReservedIDs,
	version9:  feature.AccountLifecycle,
	version10: feature.Recovery,
	version11: feature.ExtendedAliases,
	version12: feature.Administration,
	version13: feature.Sharing,
	version14: feature.AccountReferences,
	version15: feature.SendLimits,
	version16: feature.Standbys,
	version17: feature.Invitations,
	version18: feature.ListExceptions,
	version19: feature.Routes,
	version20: feature.DomainSettings,
	version21: feature.Finalization,
	version22: feature.Options,
	version23: feature.Plans,
	version24: feature.MailRules,
}

// Command types. They are stored in the log, so a combination of version and type is never reassigned.
const (
	typeCreateCluster       = 1
	typeAddDomain           = 2
	typeRemoveDomain        = 3
	typeAddAccounts         = 4
	typeRemoveAccount       = 5
	typeDropped             = 6
	typeSetAccount          = 7
	typeSetPassword         = 8
	typeSetAlias            = 9
	typeRemoveAlias         = 10
	typeSetSettings         = 11
	typeAddNode             = 12
	typeUpdateNode          = 13
	typeSetNodeState        = 14
	typeRemoveNode          = 15
	typeSetShardMap         = 16
	typeSetLevel            = 17
	typeStampNode           = 18
	typeAddKey              = 19
	typeSealKeys            = 20
	typeStartKey            = 21
	typeRemoveKey           = 22
	typeSetText             = 23
	typeSetInfo             = 24
	typeEndLogons           = 25
	typeSyncAccount         = 26
	typeSyncAlias           = 27
	typeWithdraw            = 28
	typeSetAuthenticator    = 29
	typeReserveAccountIDs   = 30
	typeRetainAccount       = 31
	typePurgeAccount        = 32
	typeReviveAccount       = 33
	typeRenameAccount       = 34
	typeSetMigrating        = 35
	typeSetNames            = 36
	typeLoadPage            = 37
	typeRestoreAccount      = 38
	typeBeginEra            = 60
	typeRecoverCluster      = 61
	typeShardRenewed        = 62
	typeShardRecreated      = 63
	typeMoveAccount         = 60
	typePlanShards          = 65
	typeOpenShards          = 66
	typeEditAlias           = 70
	typeCreateSRSKey        = 71
	typeStoreSender         = 72
	typeSetRole             = 73
	typeAddToken            = 74
	typeRemoveToken         = 75
	typeLoadAdmins          = 76
	typeRequireTwoFactor    = 77
	typeRecordAudit         = 78
	typeAudited             = 79
	typeSetShare            = 85
	typeRemoveShare         = 86
	typeLoadShares          = 87
	typeStartConsoleSession = 90
	typeEndConsoleSession   = 91
	typeBindReferences      = 100
	typeLoadAliases         = 101
	typeAddTokenBy          = 110
	typeLoadAdminsBy        = 111
	typeSetPair             = 120
	typeAddInvitations      = 130
	typeAcceptInvitation    = 131
	typeCancelInvitation    = 132
	typeEditList            = 135
	typeLoadList            = 136
	typeSetRoute            = 140
	typeRemoveRoute         = 141
	typeLoadRoutes          = 142
	typeResealRoutes        = 143
	typeSetOnOldServer      = 144
	typeSetLanguage         = 145
	typeSetColleagues       = 146
	typeSetCalendarShare    = 147
	typeRemoveCalendarShare = 148
	typeLoadCalendarShares  = 149
	typeSetSendLimits       = 150
	typeLoadDomainSettings  = 151
	typeSetDomainOptions    = 152
	typeReplaceText         = 170
	typeSetMailRule         = 180
	typeRemoveMailRule      = 181
)

// A commandFormat is the first two bytes of an encoded command.
type commandFormat struct{ version, kind byte }

// A decoder reads the fields of a command.
type decoder func(*wire.Reader) Command

func decoderOf[C Command](read func(*wire.Reader) C) decoder {
	return func(r *wire.Reader) Command { return read(r) }
}

// decoders holds the decoder of every format except that of Audited, which itself calls Decode.
var decoders = map[commandFormat]decoder{
	{version1, typeCreateCluster}:        decoderOf(readFound),
	{version1, typeAddDomain}:            decoderOf(readAddDomain),
	{version1, typeRemoveDomain}:         decoderOf(readRemoveDomain),
	{version1, typeAddAccounts}:          decoderOf(readAddAccounts),
	{version1, typeRemoveAccount}:        decoderOf(readRemoveAccount),
	{version1, typeDropped}:              decoderOf(readDropped),
	{version1, typeSetAccount}:           decoderOf(readSetAccount),
	{version1, typeSetPassword}:          decoderOf(readSetPassword),
	{version1, typeSetAlias}:             decoderOf(readSetAlias),
	{version1, typeRemoveAlias}:          decoderOf(readRemoveAlias),
	{version1, typeSetSettings}:          decoderOf(readSetSettings),
	{version2, typeCreateCluster}:        decoderOf(readFoundWithNode),
	{version2, typeSetSettings}:          decoderOf(readSetSettings2),
	{version2, typeAddNode}:              decoderOf(readAddNode),
	{version2, typeUpdateNode}:           decoderOf(readUpdateNode),
	{version2, typeSetNodeState}:         decoderOf(readSetNodeState),
	{version2, typeRemoveNode}:           decoderOf(readRemoveNode),
	{version2, typeSetShardMap}:          decoderOf(readSetShardMap),
	{version2, typeSetLevel}:             decoderOf(readSetLevel),
	{version3, typeStampNode}:            decoderOf(readStampNode),
	{version4, typeAddKey}:               decoderOf(readAddKey),
	{version4, typeSealKeys}:             decoderOf(readSealKeys),
	{version4, typeStartKey}:             decoderOf(readStartKey),
	{version4, typeRemoveKey}:            decoderOf(readRemoveKey),
	{version5, typeSetText}:              decoderOf(readSetText),
	{version6, typeSetInfo}:              decoderOf(readSetInfo),
	{version6, typeEndLogons}:            decoderOf(readEndLogons),
	{version6, typeSyncAccount}:          decoderOf(readSyncAccount),
	{version6, typeSyncAlias}:            decoderOf(readSyncAlias),
	{version6, typeWithdraw}:             decoderOf(readWithdraw),
	{version7, typeSetAuthenticator}:     authenticatorDecoder(version7),
	{version8, typeReserveAccountIDs}:    decoderOf(readReserveAccountIDs),
	{version9, typeSetSettings}:          decoderOf(readSetSettings9),
	{version9, typeRetainAccount}:        decoderOf(readRetainAccount),
	{version9, typePurgeAccount}:         decoderOf(readPurgeAccount),
	{version9, typeReviveAccount}:        decoderOf(readReviveAccount),
	{version9, typeRenameAccount}:        decoderOf(readRenameAccount),
	{version9, typeSetMigrating}:         decoderOf(readSetMigrating),
	{version9, typeSetNames}:             decoderOf(readSetNames),
	{version9, typeLoadPage}:             decoderOf(readLoadPage),
	{version9, typeRestoreAccount}:       decoderOf(readRestoreAccount),
	{version10, typeBeginEra}:            decoderOf(readBeginEra),
	{version10, typeRecoverCluster}:      decoderOf(readRecoverCluster),
	{version10, typeShardRenewed}:        decoderOf(readShardRenewed),
	{version10, typeShardRecreated}:      decoderOf(readShardRecreated),
	{version11, typeSetAuthenticator}:    authenticatorDecoder(version11),
	{version11, typeEditAlias}:           decoderOf(readEditAlias),
	{version11, typeCreateSRSKey}:        decoderOf(readCreateSRSKey),
	{version11, typeStoreSender}:         decoderOf(readStoreSender),
	{version12, typeSetAuthenticator}:    authenticatorDecoder(version12),
	{version12, typeMoveAccount}:         decoderOf(readMoveAccount),
	{version12, typePlanShards}:          decoderOf(readPlanShards),
	{version12, typeOpenShards}:          decoderOf(readOpenShards),
	{version12, typeSetRole}:             decoderOf(readSetRole),
	{version12, typeAddToken}:            decoderOf(readAddToken),
	{version12, typeRemoveToken}:         decoderOf(readRemoveToken),
	{version12, typeLoadAdmins}:          decoderOf(readLoadAdmins),
	{version12, typeRequireTwoFactor}:    decoderOf(readRequireTwoFactor),
	{version12, typeRecordAudit}:         decoderOf(readRecordAudit),
	{version12, typeStartConsoleSession}: decoderOf(readStartConsoleSession),
	{version12, typeEndConsoleSession}:   decoderOf(readEndConsoleSession),
	{version13, typeSetShare}:            decoderOf(readSetShare),
	{version13, typeRemoveShare}:         decoderOf(readRemoveShare),
	{version13, typeLoadShares}:          decoderOf(readLoadShares),
	{version14, typeBindReferences}:      decoderOf(readBindReferences),
	{version14, typeLoadAliases}:         decoderOf(readLoadAliases),
	{version14, typeAddTokenBy}:          decoderOf(readAddTokenBy),
	{version14, typeLoadAdminsBy}:        decoderOf(readLoadAdminsBy),
	{version15, typeSetAuthenticator}:    authenticatorDecoder(version15),
	{version16, typeAddNode}:             decoderOf(readJoinNode),
	{version16, typeSetPair}:             decoderOf(readSetPair),
	{version17, typeAddInvitations}:      decoderOf(readAddInvitations),
	{version17, typeAcceptInvitation}:    decoderOf(readAcceptInvitation),
	{version17, typeCancelInvitation}:    decoderOf(readCancelInvitation),
	{version17, typeEditList}:            decoderOf(readEditList),
	{version17, typeLoadList}:            decoderOf(readLoadList),
	{version18, typeEditList}:            decoderOf(readEditExceptions),
	{version18, typeLoadList}:            decoderOf(readLoadExceptions),
	{version19, typeAddAccounts}:         decoderOf(readAddOnOldServer),
	{version19, typeSetRoute}:            decoderOf(routeReader(version19, readSetRoute)),
	{version19, typeRemoveRoute}:         decoderOf(readRemoveRoute),
	{version19, typeLoadRoutes}:          decoderOf(routeReader(version19, readLoadRoutes)),
	{version19, typeResealRoutes}:        decoderOf(readResealRoutes),
	{version19, typeSetOnOldServer}:      decoderOf(readSetOnOldServer),
	{version19, typeSetLanguage}:         decoderOf(readSetLanguage),
	{version19, typeSetColleagues}:       decoderOf(readSetColleagues),
	{version19, typeSetCalendarShare}:    decoderOf(readSetCalendarShare),
	{version19, typeRemoveCalendarShare}: decoderOf(readRemoveCalendarShare),
	{version19, typeLoadCalendarShares}:  decoderOf(readLoadCalendarShares),
	{version20, typeSetSendLimits}:       decoderOf(readSetSendLimits),
	{version20, typeLoadDomainSettings}:  decoderOf(readLoadDomainSettings),
	{version20, typeSetRoute}:            decoderOf(routeReader(version20, readSetRouteWithOptions)),
	{version20, typeLoadRoutes}:          decoderOf(routeReader(version20, readLoadRoutesWithOptions)),
	{version22, typeSetRoute}:            decoderOf(routeReader(version22, readSetRouteWithOptions)),
	{version22, typeLoadRoutes}:          decoderOf(routeReader(version22, readLoadRoutesWithOptions)),
	{version20, typeReplaceText}:         decoderOf(readReplaceText),
	{version21, typeSetLevel}:            decoderOf(readFinalizeUpgrade),
	{version22, typeSetDomainOptions}:    decoderOf(readSetDomainOptions),
	{version23, typeAddDomain}:           decoderOf(readAddDomainWithOptions),
	{version23, typeSetAccount}:          decoderOf(readSetAccountAt),
	{version24, typeSetMailRule}:         decoderOf(readSetMailRule),
	{version24, typeRemoveMailRule}:      decoderOf(readRemoveMailRule),
}

// Encode returns the form in which c is replicated and logged.
func Encode(c Command) []byte {
	f := c.format()
	return c.encode([]byte{f.version, f.kind})
}

// Decode is the inverse of Encode. It returns covey.Corrupt if the command is malformed or exceeds
// a limit. The result does not alias b.
func Decode(b []byte) (c Command, err error) {
	r := wire.NewReader(b)
	f := commandFormat{r.Byte(), r.Byte()}
	switch decode := decoders[f]; {
	case decode != nil:
		c = decode(r)
	case f == Audited{}.format():
		c = readAudited(r)
	case r.Err() == nil && (f.version == 0 || f.version > newestVersion):
		return nil, covey.Errorf(covey.Corrupt, "directory command has version %d, but this version of Covey supports up to %d", f.version, newestVersion)
	default:
		r.Fail("unknown type")
	}
	if err := r.End(); err != nil {
		return nil, fmt.Errorf("directory command of type %d: %w", f.kind, err)
	}
	return c, nil
}

// checkLevel returns Unavailable if some nodes could not decode c, which would stop their replicas.
func (s *Service) checkLevel(c Command) error {
	switch c.(type) {
	case RecoverCluster, finalizeUpgrade: // they raise the level themselves, and their callers check the nodes
		return nil
	}
	return versionFeatures[c.format().version].Require(s.Level())
}
