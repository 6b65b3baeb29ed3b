package outbound

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/covey-mail/covey/internal/receiver"
	"github.com/covey-mail/covey/internal/testenv/servertest"
	"github.com/covey-mail/covey/outbound/client"
)

// withNewsletter runs fn on one node and on three, with a provider of many domains.
func withNewsletter(t *testing.T, fn func(in *internet, google *mockProvider, recipients int)) {
	t.Parallel()
	recipients := 2000
	if servertest.Quick() {
		recipients = 400
	}
	for _, nodes := range []int{1, 3} {
		t.Run(fmt.Sprint(nodes, " nodes"), func(t *testing.T) {
			onInternet(t, nodes, func(in *internet) { fn(in, in.addProvider("aspmx.l.google.com", recipients/10), recipients) })
		})
	}
}

func TestNewsletterDelaysNoOtherUser(t *testing.T) {
	withNewsletter(t, func(in *internet, google *mockProvider, recipients int) {
		in.newsletter(bulk, google, recipients)
		worst := 0
		for i := range 10 {
			<-time.After(transferTime + 50*time.Millisecond)
			before, to := google.count(), fmt.Sprintf("friend%d@%s", i, google.domains[i])
			in.write(ann, to)
			for google.position(to) < 0 {
				<-time.After(transferTime)
			}
			worst = max(worst, google.position(to)-before)
		}
		in.within(time.Hour, "all is sent", in.empty)
		connections, received := google.history()
		in.t.Logf("at most %d messages went first; %d connections", worst, len(connections))
		if worst > 50 || len(received) != recipients+10 || len(connections) > recipients/10 {
			in.t.Errorf("%d messages went first; %d arrived over %d connections", worst, len(received), len(connections))
		}
	})
}

func TestThrottledAddressKeepsSilent(t *testing.T) {
	withNewsletter(t, func(in *internet, google *mockProvider, recipients int) {
		messages, throttled := make(map[*simNode]int), make(map[*simNode]time.Time)
		google.setReply(func(v *visit, line string) string {
			if line != "." {
				return ""
			}
			messages[v.node]++
			if messages[v.node] == recipients/20 {
				throttled[v.node] = time.Now()
			}
			if time.Since(throttled[v.node]) < silence {
				return googleAddressThrottle
			}
			return ""
		})
		in.newsletter(bulk, google, recipients)
		in.within(time.Hour, "all is sent", in.empty)
		connections, received := google.history()
		during := 0
		for _, c := range connections {
			if since := c.at.Sub(throttled[c.node]); 0 < since && since < silence {
				during++
			}
		}
		in.t.Logf("%d connections in the ten minutes after a throttle", during)
		if during > 0 || len(received) != recipients || len(throttled) != len(in.cfg.Nodes()) {
			in.t.Errorf("%d connections during %d throttles; %d messages arrived", during, len(throttled), len(received))
		}
	})
}

func TestOneSendersDeferralDelaysNobodyElse(t *testing.T) {
	for name, reply := range map[string]string{"content": googleSuspicious, "domain": googleSenderThrottle, "unknown": "421 4.7.0 Not now"} {
		t.Run(name, func(t *testing.T) {
			withNewsletter(t, func(in *internet, google *mockProvider, recipients int) {
				google.setReply(replyTo(".", reply, bulk))
				in.newsletter(bulk, google, recipients/4)
				<-time.After(time.Second)
				in.newsletter(ann, google, 48)
				in.within(10*time.Second, "the other sender's mail arrives", func() bool { return google.count() == 48 })
			})
		})
	}
}

// The queue has no index by sender, so a paused sender's mail must get out of the way.
func TestLargeBacklogInOneDomain(t *testing.T) {
	t.Parallel()
	recipients := 20_000
	if servertest.Quick() {
		recipients = 3000
	}
	for _, paused := range []bool{false, true} {
		t.Run(fmt.Sprint("paused ", paused), func(t *testing.T) {
			onInternet(t, 1, func(in *internet) {
				google := in.addProvider("gmail-smtp-in.l.google.com", 1)
				if paused {
					google.setReply(replyTo(".", googleSenderThrottle, bulk))
				}
				in.newsletter(bulk, google, recipients)
				for i, wait := range []time.Duration{0, 30 * time.Second, 4 * time.Minute, 30 * time.Second, 30 * time.Second} {
					<-time.After(wait)
					to := fmt.Sprintf("friend%d@%s", i, google.domains[0])
					in.write(ann, to)
					in.arrives(2*time.Second, google, to)
				}
				if connections, _ := google.history(); paused && len(connections) > 15 {
					in.t.Errorf("%d connections for a paused sender and five messages", len(connections))
				}
				google.setReply(nil)
				in.within(time.Hour, "all is sent", in.empty)
				if n := google.count(); n != recipients+5 {
					in.t.Errorf("%d messages arrived, want %d", n, recipients+5)
				}
			})
		})
	}
}

// A receiver's limits are no failure of a message, so nothing waits for a retry.
func TestLearnedLimits(t *testing.T) {
	t.Parallel()
	crowded := func(at, reply string) func(*mockProvider) func(*visit, string) string {
		return func(p *mockProvider) func(*visit, string) string {
			return func(v *visit, line string) string {
				if p.open[v.node] <= 2 {
					return ""
				}
				return replyAt(at, reply)(v, line)
			}
		}
	}
	perSecond := func(p *mockProvider) func(*visit, string) string {
		counts := make(map[int64]int)
		return func(_ *visit, line string) string {
			if line != "." {
				return ""
			}
			counts[time.Now().Unix()]++
			if counts[time.Now().Unix()] > 14 {
				return sesRate
			}
			return ""
		}
	}
	for _, tt := range []struct {
		name, host string
		script     func(*mockProvider) func(*visit, string) string
		relay      bool
	}{
		{"Microsoft", "hotmail-com.olc.protection.outlook.com", crowded("MAIL", outlookCrowded), false},
		{"Postfix", "mx.hoster.example", crowded("", "421 4.7.0 mx.hoster.example Error: too many connections from 192.0.2.1"), false},
		{"unknown greeting", "mx.hoster.example", crowded("", "421 Go away"), false},
		{"refusal at EHLO", "relay.example", crowded("EHLO", "421 Go away"), true},
		{"SES", "relay.example", perSecond, true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			onInternet(t, 1, func(in *internet) {
				p := in.addProvider(tt.host, 40)
				refusals, script := 0, tt.script(p)
				p.setReply(func(v *visit, line string) string {
					reply := script(v, line)
					if reply != "" {
						refusals++
					}
					return reply
				})
				in.newsletter(bulk, p, 200)
				in.within(time.Minute, "all is sent", in.empty)
				if p.count() != 200 || refusals == 0 || refusals > 30 {
					in.t.Errorf("%d messages arrived after %d refusals", p.count(), refusals)
				}
			}, func(cfg *Config) {
				if tt.relay {
					cfg.Smarthost = &client.Server{Name: tt.host, Addr: netip.MustParseAddrPort("127.0.0.2:587")}
				}
			})
		})
	}
}

// If not even the lowest limit helps, the attempts count, so that the mail expires.
func TestLimitThatNeverEnds(t *testing.T) {
	t.Parallel()
	for _, script := range []func(*visit, string) string{replyAt("MAIL", outlookCrowded), replyAt("", "421 Too many connections"), replyAt(".", sesRate)} {
		onInternet(t, 1, func(in *internet) {
			p := in.addProvider("hotmail-com.olc.protection.outlook.com", 5)
			p.setReply(script)
			for _, domain := range p.domains {
				in.writeUntil(time.Now().Add(time.Hour), ann, "bob@"+domain)
			}
			in.within(2*time.Hour, "all has bounced", in.empty)
			if connections, _ := p.history(); len(connections) > 200 || !strings.Contains(in.bounce("bob@"+p.domains[0]), "Action: failed") {
				in.t.Errorf("%d connections, and the bounce %q", len(connections), in.bounce("bob@"+p.domains[0]))
			}
		})
	}
}

// Anybody can name a provider's hosts in an MX record, and make Covey reply to that domain.
func TestStrangersDomainsDelayNobody(t *testing.T) {
	t.Parallel()
	for name, mx := range map[string][]string{
		"unreachable host":            {"10 www.google.com."},
		"unreachable backup":          {"10 closed.evil.example.", "20 www.google.com."},
		"unknown host":                {"10 none.google.com."},
		"backup that claims to pause": {"10 closed.google.com.", "20 mx.evil.example."},
	} {
		t.Run(name, func(t *testing.T) {
			onInternet(t, 1, func(in *internet) {
				google := in.addProvider("aspmx.l.google.com", 1)
				in.addProvider("closed.google.com", 0).setDown(true)
				in.addProvider("closed.evil.example", 0).setDown(true)
				in.addProvider("mx.evil.example", 0).setReply(replyAt("MAIL", googleAddressThrottle))
				in.dns.Set("www.google.com", "A", "127.0.0.99")
				for i := range 30 {
					domain := fmt.Sprintf("d%d.evil.example", i)
					in.dns.Set(domain, "MX", mx...)
					in.write(nobody, "eve@"+domain)
				}
				for i := range 5 {
					<-time.After(7 * time.Second)
					to := fmt.Sprintf("friend%d@%s", i, google.domains[0])
					in.write(ann, to)
					in.arrives(time.Second, google, to)
				}
			})
		})
	}
}

func TestBackupAtAnotherReceiverKeepsItsLimit(t *testing.T) {
	t.Parallel()
	onInternet(t, 1, func(in *internet) {
		own, google := in.addProvider("mx.own.example", 10), in.addProvider("aspmx.l.google.com", 10)
		own.setDown(true)
		for _, domain := range own.domains {
			in.dns.Set(domain, "MX", "10 mx.own.example.", "20 aspmx.l.google.com.")
		}
		in.newsletter(bulk, google, 100)
		in.newsletter(ann, own, 100)
		in.within(30*time.Second, "all is sent", in.empty)
		connections, _ := own.history()
		if google.count() != 200 || google.mostOpen > 5 || len(connections) > 30 {
			in.t.Errorf("%d messages over %d connections at once, after %d to the host that is down", google.count(), google.mostOpen, len(connections))
		}
		own.setDown(false)
		<-time.After(5 * time.Minute)
		in.arrives(time.Second, own, in.newsletter(ann, own, 1)[0])
	})
}

func TestTransactionHasAtMost50Recipients(t *testing.T) {
	t.Parallel()
	onInternet(t, 1, func(in *internet) {
		p := in.addProvider("mx.example.net", 1)
		p.setReply(func(v *visit, line string) string {
			if line == "." && len(v.to) > 50 {
				return "554 Transaction failed: Recipient count exceeds 50."
			}
			return ""
		})
		var to []string
		for i := range 151 {
			to = append(to, fmt.Sprintf("r%d@%s", i, p.domains[0]))
		}
		in.write(ann, to...)
		in.within(time.Minute, "all is sent", in.empty)
		if p.count() != len(to) {
			in.t.Errorf("%d of %d recipients have the message", p.count(), len(to))
		}
	})
}

func TestAdvertisedLimits(t *testing.T) {
	t.Parallel()
	onInternet(t, 1, func(in *internet) {
		p := in.addProvider("mx.example.net", 1)
		transactions := make(map[*visit]int)
		p.setReply(func(v *visit, line string) string {
			switch {
			case strings.HasPrefix(line, "EHLO"):
				return "250-mx.example.net\r\n250 LIMITS RCPTMAX=2 MAILMAX=3"
			case line != ".":
				return ""
			}
			transactions[v]++
			if len(v.to) > 2 || transactions[v] > 3 {
				return "554 5.5.0 Beyond the limits"
			}
			return ""
		})
		for i := range 20 {
			in.write(ann, fmt.Sprint("a", i, "@", p.domains[0]), fmt.Sprint("b", i, "@", p.domains[0]), fmt.Sprint("c", i, "@", p.domains[0]))
		}
		in.within(time.Minute, "all is sent", in.empty)
		if p.count() != 60 {
			in.t.Errorf("%d of 60 recipients have their message", p.count())
		}
	})
}

func TestOneMessageCannotSlowAReceiver(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct{ local, reply string }{
		"chosen text":    {`"too much mail from <b"`, "450 4.7.1 <too much mail from <b@x>: Try again later"},
		"always refused": {"bob", "450 4.7.1 Error: too much mail from 192.0.2.1"},
	} {
		t.Run(name, func(t *testing.T) {
			onInternet(t, 1, func(in *internet) {
				p := in.addProvider("mx.example.net", 1)
				p.setReply(replyTo("RCPT", tt.reply, bulk))
				for range strings.Count(tt.local, " ") + 1 {
					in.write(bulk, tt.local+"@"+p.domains[0])
					<-time.After(20 * time.Second)
				}
				in.newsletter(ann, p, 10)
				in.within(10*time.Second, "other mail arrives", func() bool { return p.count() == 10 })
			})
		})
	}
}

func TestRefusedGreetingsKeepTheRate(t *testing.T) {
	t.Parallel()
	onInternet(t, 1, func(in *internet) {
		p := in.addProvider("mx.example.net", 1)
		p.setReply(replyAt("", "421 4.3.2 Connection rate limit exceeded"))
		in.newsletter(bulk, p, 100)
		<-time.After(10 * time.Minute)
		if connections, _ := p.history(); len(connections) > 30 {
			in.t.Errorf("%d connections in ten minutes", len(connections))
		}
	})
}

func TestDeadHostsAtTwoBusyReceivers(t *testing.T) {
	t.Parallel()
	onInternet(t, 1, func(in *internet) {
		for _, name := range []string{"google.com", "orange.fr"} {
			in.addProvider("closed."+name, 0).setDown(true)
			in.newsletter(bulk, in.addProvider("mx."+name, 1), 300)
		}
		in.dns.Set("dead.example", "MX", "10 closed.google.com.", "20 closed.orange.fr.")
		in.write(ann, "bob@dead.example")
		in.within(5*time.Second, "the attempt fails", func() bool { return strings.Contains(in.replies(), "connection refused") })
	})
}

func TestRateRecoversWithoutMail(t *testing.T) {
	t.Parallel()
	onInternet(t, 1, func(in *internet) {
		p := in.addProvider("mx.example.net", 1)
		p.setReply(replyTo("MAIL", sesRate, bulk))
		in.newsletter(bulk, p, 1)
		<-time.After(39 * time.Minute) // three attempts; with jitter, the fourth can come after 40 minutes
		in.newsletter(ann, p, 20)
		in.within(10*time.Second, "other mail arrives", func() bool { return p.count() == 20 })
	})
}

func TestCrowdedHostLowersNoLimitOfItsBackup(t *testing.T) {
	t.Parallel()
	onInternet(t, 1, func(in *internet) {
		google, own := in.addProvider("aspmx.l.google.com", 1), in.addProvider("mx.own.example", 1)
		in.addProvider("closed.google.com", 0).setDown(true)
		in.dns.Set(own.domains[0], "MX", "10 mx.own.example.", "20 closed.google.com.")
		own.setReply(func(v *visit, line string) string {
			if line == "" && own.open[v.node] > 1 {
				return "421 Go away"
			}
			return ""
		})
		in.newsletter(bulk, own, 30)
		in.within(time.Minute, "all is sent", in.empty)
		in.newsletter(ann, google, 30)
		in.within(time.Minute, "Google's mail is sent", in.empty)
		if google.mostOpen != 5 {
			in.t.Errorf("%d connections to Google, want 5", google.mostOpen)
		}
	})
}

func TestDeadHostLowersNoLimitWhileItsBackupWorks(t *testing.T) {
	t.Parallel()
	onInternet(t, 1, func(in *internet) {
		google, own := in.addProvider("aspmx.l.google.com", 1), in.addProvider("mx.own.example", 1)
		in.addProvider("closed.google.com", 0).setDown(true)
		in.dns.Set(own.domains[0], "MX", "10 closed.google.com.", "20 mx.own.example.")
		var to []string
		for i := range 2*maxRecipients + 1 {
			to = append(to, fmt.Sprintf("r%d@%s", i, own.domains[0]))
		}
		for range 65 { // until the site is located again
			in.write(bulk, to...)
			<-time.After(time.Second)
		}
		in.within(time.Minute, "all is sent", in.empty)
		in.service.sender.mu.Lock()
		defer in.service.sender.mu.Unlock()
		if p := in.service.sender.findPacerLocked(pacerID{Receiver: receiver.Of(google.host)}); p.round > 0 {
			in.t.Errorf("Google's limit was lowered %d times", p.round)
		}
	})
}

func TestCrowdedBackupIsNotDown(t *testing.T) {
	t.Parallel()
	onInternet(t, 1, func(in *internet) {
		own, backup := in.addProvider("mx.own.example", 1), in.addProvider("mx.backup.example", 0)
		in.dns.Set(own.domains[0], "MX", "10 silent.own.example.", "20 mx.backup.example.")
		in.dns.Set("silent.own.example", "A", "127.0.0.99")
		backup.setReply(func(v *visit, line string) string {
			if line == "" && backup.open[v.node] > 1 {
				return "421 Go away"
			}
			return ""
		})
		in.newsletter(bulk, own, 4)
		in.within(2*time.Minute, "all is sent", in.empty)
	})
}
