package main

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/thirdparty"
	"github.com/covey-mail/covey/node/admin"
)

var peopleRow = row{
	name: "people",
	what: "first page of a search by name with 50,000 accounts",
	run:  runPeople,
}

// runPeople makes the request of the console's account list, over the admin socket. Addresses do not
// contain the names, and half of the names have accents, which take longer to compare.
func runPeople(ctx context.Context, l *lab) (figures []figure, err error) {
	const pageSize, requests = 50, 20
	first := strings.Fields("Anna José Oliver Zoë Priya Søren Liam François Mei Noah Amara Jürgen Emma Lucas Sofia Omar Ingrid Chloé Mateo Hannah")
	last := strings.Fields("Smith García Müller Nguyen Kowalski Johnson Novák Okafor Rossi Lindqvist Tanaka Öztürk Brown Patel Dvořák Haddad Silva Ibáñez Cohen")
	n := l.fullOrShort(50_000, 2000)
	var file strings.Builder
	file.WriteString("email,name\n")
	for i := range n - 1 {
		fmt.Fprintf(&file, "user%06d@%s,%s %s\n", i, thirdparty.Domain, first[i%len(first)], last[i%len(last)])
	}
	fmt.Fprintf(&file, "zz@%s,Žofia Quiñones\n", thirdparty.Domain)
	s, err := l.covey(ctx, nil)
	if err != nil {
		return nil, err
	}
	l.logf("importing %d accounts", n)
	if _, err := s.node.Covey(ctx, file.String(), "user", "import", "-"); err != nil {
		return nil, err
	}
	client := admin.NewClient(s.node.Data)
	defer client.Close()
	for _, query := range []struct {
		name, text string
		matches    int
	}{{"search for a common name", "garcia", pageSize}, {"search that reads every account", "zofia quinones", 1}} {
		var seconds []float64
		for range requests {
			began := time.Now()
			page, err := ops.UserSearch.Call(ctx, client, admin.SearchRequest{Text: query.text, Limit: pageSize, Logins: true})
			if err != nil {
				return nil, err
			} else if len(page.Users) != query.matches {
				return nil, fmt.Errorf("%s: %d accounts, want %d", query.name, len(page.Users), query.matches)
			}
			seconds = append(seconds, time.Since(began).Seconds())
		}
		figures = append(figures, figure{
			Name: query.name, Value: median(seconds), Unit: "s", Goal: 0.3, Most: true,
			Note: fmt.Sprintf("median of %d; slowest %s s; %d accounts", requests, number(slices.Max(seconds)), n),
		})
	}
	return figures, nil
}
