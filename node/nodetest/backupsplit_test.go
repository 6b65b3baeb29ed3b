package nodetest

import (
	"errors"
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/backup"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/transfer"
)

// A main node that is cut off from its standby still reaches the repository.
func TestBackupsOnBothSidesOfTakeover(t *testing.T) {
	beside(t)
	c := Started(t, 2, Options{Shards: 2})
	main, standby := c.Nodes()[0], c.Nodes()[1]
	paired(c, main, standby)
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	key, err := backup.NewKey()
	check(err)
	repo, err := backup.Create(t.Context(), backup.NewDirStore(t.TempDir()), key)
	check(err)
	backUp := func(n *Node) *backup.RunResult {
		client := admin.NewClient(n.Config.Node.Data)
		defer client.Close()
		source := backup.Cluster{Mail: transfer.NewClient(client.Transfer), Directory: client.DumpDirectory}
		result, err := repo.Run(t.Context(), source, backup.RunOptions{})
		check(err)
		return result
	}
	backUp(main)
	awaitStoredInSync(standby)
	c.Unplug(main)
	c.WaitFor("the main node continues alone", func() bool { return main.Send(Users()[0], "cut off") == nil })
	takeOverOn(t, standby)
	c.WaitFor("the successor accepts mail", func() bool { return standby.Send(Users()[0], "after the takeover") == nil })
	if split := backUp(standby).Split; split != nil {
		t.Errorf("got %+v before the former main node made another run", split)
	}

	if split := backUp(main).Split; split == nil || !split.Successor {
		t.Errorf("the former main node found %+v, want its successor", split)
	}
	if _, err := repo.ChooseRun(t.Context(), backup.Choice{}); !errors.Is(err, covey.Conflict) {
		t.Errorf("with the replaced cluster's run as the latest: got %v, want Conflict", err)
	}

	latest := backUp(standby)
	if latest.Split == nil || latest.Split.Successor {
		t.Errorf("the successor found %+v, want its predecessor", latest.Split)
	}
	src, err := repo.ChooseRun(t.Context(), backup.Choice{})
	check(err)
	if got := src.Info().ID; got != latest.ID {
		t.Errorf("got run %s, want the successor's %s", got, latest.ID)
	}
}
