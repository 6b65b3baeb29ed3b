package pickup

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/covey-mail/covey/internal/drop"
	"github.com/covey-mail/covey/internal/durable"
	"github.com/covey-mail/covey/node/admin"
)

// lateAfter is the age at which a file is no longer taken to be on its way.
const lateAfter = time.Minute

// A backlog counts the files that stay in the directory.
type backlog struct{ waiting, bad int }

// survey counts the backlog, and deletes what killed writers have left.
func (s *Service) survey() {
	if !s.locked() {
		return
	}
	var b backlog
	for path := range s.paths() {
		switch suffix := filepath.Ext(path); {
		case suffix == deferredSuffix, suffix == drop.MessageSuffix && isLate(path):
			b.waiting++
		case suffix == badSuffix:
			b.bad++
		case suffix == drop.TempSuffix && isLate(path): // a new file may not be locked yet
			removeAbandoned(path)
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.backlog = b
}

func isLate(path string) bool { return isOlder(path, lateAfter) }

func isOlder(path string, age time.Duration) bool {
	info, err := os.Lstat(path)
	return err == nil && time.Since(info.ModTime()) > age
}

// Warnings describes what keeps this node from sending the host's mail.
func (s *Service) Warnings(ctx context.Context) (list []admin.Finding) {
	add := func(message, fix string) {
		list = append(list, admin.Finding{Check: "hostmail", Status: admin.FindingWarning, Message: message, Fix: fix})
	}
	enabled := readSetting(s.cfg.Directory).Enabled
	if _, err := s.account(ctx); err != nil && enabled {
		add(err.Error(), "enable the account, or run covey hostmail enable with another address")
	}
	if s.isRehearsal() {
		if enabled {
			add(fmt.Sprintf("%s leaves the host mail in the drop directory %s alone, because it was restored and runs with --port-offset", s.cfg.Hostname, s.cfg.Dir),
				fmt.Sprintf("unless this is a rehearsal, set [node] drop or %s to %s, and restart the node", drop.DirVariable, s.cfg.Dir))
		}
		return list
	}
	notReady := s.cfg.Ready()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.dirErr != nil && enabled {
		add(fmt.Sprintf("%s cannot pick up host mail: %v", s.cfg.Hostname, s.dirErr), `set [node] drop to use another directory, or to "" for none`)
	}
	place := s.cfg.Dir + " on " + s.cfg.Hostname
	if free, err := durable.Free(s.cfg.Dir); err == nil && enabled && free < s.cfg.MaxBytes {
		add(place+" has no room for a large message", "free disk space: cron and PHP do not retry when sendmail fails")
	}
	if s.backlog.waiting > 0 {
		message := fmt.Sprintf("messages waiting in %s: %d", place, s.backlog.waiting)
		if cause := cmp.Or(notReady, s.lastErr); cause != nil {
			message += fmt.Sprintf(" (%v)", cause)
		}
		add(message, "Covey keeps trying; delete the files that should not be sent")
	}
	if s.backlog.bad > 0 {
		add(fmt.Sprintf("invalid files in %s: %d", place, s.backlog.bad), "the log has the reasons; inspect and delete *"+badSuffix)
	}
	return list
}

// Collector returns the metric of the backlog.
func (s *Service) Collector() prometheus.Collector {
	opts := prometheus.GaugeOpts{Name: "covey_hostmail_waiting", Help: "Messages in the drop directory that are deferred or more than a minute old."}
	return prometheus.NewGaugeFunc(opts, func() float64 {
		s.mu.Lock()
		defer s.mu.Unlock()
		return float64(s.backlog.waiting)
	})
}
