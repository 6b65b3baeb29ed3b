package paper

import (
	"context"
	"database/sql"
	"fmt"
	"net"
	"strings"

	"github.com/covey-mail/covey/bench/paper/agent"
	"github.com/covey-mail/covey/bench/paper/module"
	"github.com/covey-mail/covey/internal/thirdparty"
)

// A database holds the accounts of the paper's systems. As in the paper, it runs outside the nodes
// and has no CPU limit.
type database struct {
	db     *sql.DB
	server *thirdparty.Server
}

var databaseAddr = net.JoinHostPort(labHost, "3306")

func startDatabase(ctx context.Context, dir string) (*database, error) {
	prefix, err := thirdparty.FetchMariaDB(ctx, packagesPath)
	if err != nil {
		return nil, err
	}
	s, err := thirdparty.StartMariaDB(ctx, prefix, dir, databaseAddr)
	if err != nil {
		return nil, err
	}
	db, err := sql.Open("mysql", "root@tcp("+databaseAddr+")/")
	if err == nil {
		_, err = db.ExecContext(ctx, "CREATE DATABASE mail")
	}
	if err != nil {
		s.Stop()
		return nil, fmt.Errorf("account database: %w", err)
	}
	return &database{db, s}, nil
}

// fill recreates the accounts, spread over the nodes.
func (d *database) fill(ctx context.Context, users, nodes int) error {
	var rows strings.Builder
	for i := range users {
		if i > 0 {
			rows.WriteByte(',')
		}
		fmt.Fprintf(&rows, "('%s',%d,%d)", userName(i), i, nodeOf(i, nodes))
	}
	conn, err := d.db.Conn(ctx) // USE applies to one connection
	if err != nil {
		return err
	}
	defer conn.Close()
	for _, line := range []string{"USE mail", "DROP TABLE IF EXISTS accounts", schema, "INSERT INTO accounts VALUES " + rows.String()} {
		if _, err := conn.ExecContext(ctx, line); err != nil {
			return fmt.Errorf("account database: %.40s: %w", line, err)
		}
	}
	return nil
}

// schema creates the accounts table.
const schema = `CREATE TABLE accounts (name VARCHAR(64) PRIMARY KEY, serial INT NOT NULL, node INT NOT NULL)`

// loadAccounts reads the whole accounts table, which each node keeps in memory.
func loadAccounts(ctx context.Context) (module.Accounts, error) {
	db, err := sql.Open("mysql", agent.Source(databaseAddr))
	if err != nil {
		return nil, fmt.Errorf("account database: %w", err)
	}
	defer db.Close()
	rows, err := db.QueryContext(ctx, `SELECT name, serial, node FROM accounts`)
	if err != nil {
		return nil, fmt.Errorf("read accounts: %w", err)
	}
	defer rows.Close()
	all := make(module.Accounts)
	for rows.Next() {
		var a module.Account
		if err := rows.Scan(&a.Name, &a.Serial, &a.Node); err != nil {
			return nil, fmt.Errorf("read accounts: %w", err)
		}
		all[a.Name] = a
	}
	return all, rows.Err()
}
