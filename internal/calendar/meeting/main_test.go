package meeting

import (
	"testing"

	"github.com/covey-mail/covey/internal/testenv/servertest"
)

func TestMain(m *testing.M) {
	servertest.CheapCrypto()
	m.Run()
}
