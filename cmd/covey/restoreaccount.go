package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/covey-mail/covey/backup"
	"github.com/covey-mail/covey/backup/restore"
	"github.com/covey-mail/covey/cmd/covey/internal/importer"
	"github.com/covey-mail/covey/internal/admin/copytarget"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/transfer"

	core "github.com/covey-mail/covey"
)

// An accountRestore is the result of restoring into one account.
type accountRestore struct {
	restoredRun
	Account   string         `json:"account"` // the address in the backup
	ID        core.AccountID `json:"id"`      // the ID in the backup
	Into      string         `json:"into"`
	Revived   bool           `json:"revived,omitempty"`   // the account had been removed, but was still kept
	Recreated bool           `json:"recreated,omitempty"` // the cluster no longer had the account
	restore.MergeReport
}

// A restorePlan pairs an account in a backup with the account that receives its mail.
type restorePlan struct {
	client *admin.Client
	mail   *transfer.Client
	src    *backup.Reader

	from      backup.Owner
	who       identity      // of from
	to        admin.Account // ID is 0 if it has to be created, and Removed is set if it has to be revived
	sameOwner bool

	explicitTarget bool // --into is given
	confirmed      bool // --into or --yes is given
}

func (c *restoreCmd) restoreAccount(ctx context.Context, io stdio, src *backup.Reader) error {
	client, err := c.client()
	if err != nil {
		return err
	}
	defer client.Close()
	plan := &restorePlan{client: client, mail: transfer.NewClient(client.Transfer), src: src, explicitTarget: c.Into != ""}
	plan.confirmed = c.Yes || plan.explicitTarget
	if err := plan.findSource(ctx, c.Account); err != nil {
		return err
	}
	if err := plan.findTarget(ctx, c.Into); err != nil {
		return err
	}
	if err := plan.to.CheckImported(); err != nil {
		return err
	}
	selection, err := restore.Select(ctx, src, plan.from.Account, c.filter())
	if admin.NotFound(err) {
		return fmt.Errorf("%w; an earlier run may have it: see covey backup list, and use --at", err)
	} else if err != nil {
		return fmt.Errorf("%s: %w", plan.from.Address, err)
	}
	result := accountRestore{
		restoredRun: c.describe(src), Account: plan.from.Address, ID: plan.from.ID, Into: plan.to.Address,
		Revived: !plan.to.Removed.IsZero(), Recreated: plan.to.ID == 0,
	}
	if !c.DryRun {
		if err := plan.bringBack(ctx); err != nil {
			return err
		}
	}
	progress := newBackupProgress(io)
	result.MergeReport, err = selection.Merge(ctx, restore.MergeOptions{
		Mail: plan.mail, Directory: client.DumpDirectory, To: transfer.Account{ID: plan.to.ID, Shard: plan.to.Shard},
		SameOwner: plan.sameOwner, DryRun: c.DryRun, Progress: progress.show,
	})
	progress.clear()
	var rooms admin.Undeleted
	if err == nil && !c.DryRun && result.Objects.Restored+result.Objects.Present > 0 {
		rooms, err = importer.RequestRooms(ctx, client, plan.to.ID)
	}
	if !c.DryRun {
		err = copytarget.Via(client).Check(ctx, plan.to.ID, plan.to.Address, err)
	}
	if errors.Is(err, copytarget.ErrRemoved) {
		return err
	}
	if err != nil {
		return fmt.Errorf("%w; %s restored so far: run the same command again to continue", interrupted(ctx, err), plural(result.Restored, "message"))
	}
	if c.JSON {
		err = io.json(result)
	} else {
		err = c.printAccount(io, result)
		printBookings(io, plan.to.Address, rooms.Bookings, rooms.BookingCount)
	}
	if err == nil && !result.Complete() {
		err = result.incomplete()
	}
	return err
}

// incomplete does not assume a damaged backup, because a room also rejects a booking whose time is taken.
func (r accountRestore) incomplete() error {
	problem := "some data of " + r.Account + " could not be restored"
	if r.Failed > 0 {
		problem += ", including " + plural(r.Failed, "message")
	}
	return fmt.Errorf("%s; if the backup is damaged, an earlier run may have it: see covey backup list, and use --at", problem)
}

func (c *restoreCmd) filter() restore.Filter {
	if uid, err := strconv.ParseUint(c.Message, 10, 32); err == nil && uid > 0 && c.Folder != "" {
		return restore.Filter{Folder: c.Folder, UID: core.UID(uid)}
	}
	return restore.Filter{Folder: c.Folder, MessageID: c.Message}
}

// find returns the cluster's accounts for an address or id:N, which may be none.
func (p *restorePlan) find(ctx context.Context, name string) (admin.Found, error) {
	found, err := ops.FindAccount.Call(ctx, p.client, admin.Name{Name: name})
	if admin.NotFound(err) {
		err = nil
	}
	return found, err
}

func idName(id core.AccountID) string { return fmt.Sprintf("id:%d", id) }

// findSource finds the account in the backup. An address means its current owner, under whichever
// address the backup has that account. Failing that, it means the owner at the time of the backup.
func (p *restorePlan) findSource(ctx context.Context, name string) error {
	live, err := p.find(ctx, name)
	if err != nil {
		return err
	}
	if live.Current != nil {
		if ok, err := p.trySource(ctx, *live.Current); ok || err != nil {
			return err
		}
	}
	owners, missing := p.src.FindAccounts(ctx, name)
	if missing == nil {
		p.from = owners[0]
		if live.Current != nil && !strings.HasPrefix(name, "id:") {
			p.to = *live.Current // findTarget rejects it, unless --into is given
		}
		return nil
	}
	if !admin.NotFound(missing) {
		return missing
	}
	if live.Current == nil && len(live.Removed) > 0 { // renamed since the backup, and then removed
		if ok, err := p.trySource(ctx, live.Removed[0]); ok || err != nil {
			return err
		}
	}
	return fmt.Errorf("%w; another run may have it: see covey backup list, and use --at", missing)
}

// findTarget decides which account receives the mail. Without into, that can only be the source
// account itself.
func (p *restorePlan) findTarget(ctx context.Context, into string) (err error) {
	if p.who, err = p.savedIdentity(ctx, p.from); err != nil {
		return err
	}
	self, err := p.findSelf(ctx)
	if err != nil {
		return err
	}
	if into == "" && p.to.ID != 0 && p.to.ID != self.ID {
		return p.previousOwnerError(p.to.Address)
	}
	exists := self.ID != 0 && self.Removed.IsZero()
	if p.to, p.sameOwner = self, true; exists && into == "" {
		return nil
	}
	if into != "" {
		p.to.Address = into
	}
	found, err := p.find(ctx, p.to.Address)
	if err != nil {
		return err
	}
	switch {
	case found.Current != nil && into == "":
		return p.previousOwnerError(p.to.Address)
	case found.Current != nil:
		p.to, p.sameOwner = *found.Current, found.Current.ID == self.ID
	case exists || strings.HasPrefix(into, "id:"):
		return fmt.Errorf("--into %s: no such account; create it with covey user add", into)
	}
	return nil
}

func (p *restorePlan) previousOwnerError(address string) error {
	return fmt.Errorf("the mail in the backup belongs to a previous owner of %s (id:%d, created %s), not to the account that has the address now; to restore it, name the account that receives it: --account id:%[2]d --into ADDRESS",
		address, p.from.ID, p.from.Created.Local().Format(time.DateOnly))
}

// bringBack revives or creates the receiving account, if necessary.
func (p *restorePlan) bringBack(ctx context.Context) (err error) {
	address := p.to.Address
	switch {
	case p.to.ID == 0:
		r := admin.RestoreAccountRequest{Account: p.from.Dumped, Address: address, Saved: p.src.Info().Started, Confirm: p.confirmed}
		p.to, err = ops.RestoreAccount.Call(ctx, p.client, r)
	case !p.to.Removed.IsZero():
		p.to, err = ops.UserRevive.Call(ctx, p.client, admin.ReviveRequest{ID: p.to.ID, Address: address, Confirm: p.confirmed})
	}
	if errors.Is(err, core.Exists) || admin.NotFound(err) {
		return fmt.Errorf("bring back account %s: %w; or choose another address with --into", address, err)
	} else if err != nil {
		return fmt.Errorf("bring back account %s: %w", address, err)
	}
	return p.recordIdentity(ctx)
}

func (c *restoreCmd) printAccount(io stdio, r accountRestore) error {
	var rows [][]string
	var notes []string
	for _, f := range r.Folders {
		name := oneLine(f.Name)
		if f.Created || f.Counts != (restore.Counts{}) {
			rows = append(rows, []string{name, fmt.Sprint(f.Restored), fmt.Sprint(f.Present), fmt.Sprint(f.Failed)})
		}
		for _, other := range slices.Sorted(maps.Keys(f.MovedTo)) {
			notes = append(notes, fmt.Sprintf("%s: skipped %s, now in %s", name, plural(f.MovedTo[other], "message"), oneLine(other)))
		}
		if f.Error != "" {
			io.warn("%s: %s: %s", r.Account, name, oneLine(f.Error))
		}
	}
	if r.RecordsError != "" {
		io.warn("%s: settings, filters or contacts: %s", r.Account, oneLine(r.RecordsError))
	}
	if r.Objects.Error != "" {
		io.warn("%s: calendars or address books: %s", r.Account, oneLine(r.Objects.Error))
	}
	if r.QueueError != "" {
		io.warn("%s: queued mail: %s", r.Account, oneLine(r.QueueError))
	}
	if r.Undelivered > 0 && c.filter() != (restore.Filter{}) {
		io.warn("%s: not included: %s queued for delivery during this run; if mail is missing, restore the whole account", r.Account, plural(r.Undelivered, "message"))
	}
	if len(rows) > 0 {
		if err := io.table("folder restored already_there failed", rows); err != nil {
			return err
		}
	}
	notes = append(notes, r.objectNotes()...)
	if r.Records > 0 {
		notes = append(notes, fmt.Sprintf("%s %s of settings, filters and contacts", r.verb(), plural(r.Records, "record")))
	}
	if r.Outbound > 0 {
		notes = append(notes, fmt.Sprintf("%s %s on hold, since queued mail may have been sent after the backup: %s",
			r.verb(), plural(r.Outbound, "outbound message"), c.advice("see covey queue list")))
	}
	if r.Revived || r.Recreated {
		notes = append(notes, fmt.Sprintf("%s the account %s, without sessions or app passwords", r.verb(), r.Into))
	}
	notes = append(notes, fmt.Sprintf("%s %s (%s) from %s into %s; %d already there",
		r.verb(), plural(r.Restored, "message"), formatSize(r.Bytes), r.restoredRun, r.Into, r.Present))
	_, err := fmt.Fprintln(io.out, strings.Join(notes, "\n"))
	return err
}

// objectNotes describes what happened to calendars and address books.
func (r accountRestore) objectNotes() (notes []string) {
	o := r.Objects
	if o.Omitted {
		notes = append(notes, "calendars and address books are not copied into another account")
	}
	if restored := o.Restored + o.Collections; restored+o.Present > 0 {
		notes = append(notes, fmt.Sprintf("%s %s; %d already there", r.verb(), objectsText(restored), o.Present))
	}
	if o.Different > 0 {
		notes = append(notes, fmt.Sprintf("kept the current version of %s that changed since the backup", objectsText(o.Different)))
	}
	return notes
}
