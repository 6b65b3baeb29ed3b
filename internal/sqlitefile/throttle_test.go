package sqlitefile

import (
	"testing"
	"testing/synctest"
	"time"

	"zombiezen.com/go/sqlite"
	"zombiezen.com/go/sqlite/sqlitex"
)

func TestThrottle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		conn, err := sqlite.OpenConn(":memory:")
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		wantRest := func(work, want time.Duration) {
			t.Helper()
			<-time.After(work)
			began := time.Now()
			const query = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i+1 FROM n LIMIT 1000) SELECT sum(i) FROM n"
			err := sqlitex.ExecuteTransient(conn, query, nil)
			if got := time.Since(began); got != want || err != nil {
				t.Errorf("after %v: rested %v, want %v; error %v", work, got, want, err)
			}
		}
		stop := Throttle(conn)
		wantRest(throttleWork/2, 0)
		wantRest(throttleWork/2, throttleRest)
		stop()
		wantRest(throttleWork, 0)
	})
}
