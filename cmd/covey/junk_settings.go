package main

import (
	"fmt"

	"github.com/covey-mail/covey/internal/admin/settings"
	"github.com/covey-mail/covey/node/admin"
)

// A switchArg is a flag value that is on or off.
type switchArg struct{ on bool }

// UnmarshalText implements encoding.TextUnmarshaler.
func (s *switchArg) UnmarshalText(b []byte) (err error) {
	s.on, err = settings.ParseSwitch(string(b))
	return err
}

func switchText(on bool) string {
	if on {
		return "on"
	}
	return "off"
}

// junkText returns the lines of covey status about spam settings that are off.
func junkText(j *admin.JunkStatus) string {
	if j == nil || j.Filing && j.Expiry {
		return ""
	}
	text := fmt.Sprintf("Junk filing is %s and Junk expiry is %s", switchText(j.Filing), switchText(j.Expiry))
	if !j.Filing {
		text += ": spam only gets a header"
	}
	if j.Advice != "" {
		text += "; " + j.Advice
	}
	return text + "\n"
}

// signalsText returns the line of covey status for an upgraded cluster that has no spam signals yet.
func signalsText(j *admin.JunkStatus) string {
	if j == nil || !j.SignalsUndecided {
		return ""
	}
	return "Spam signals are off; once all nodes are upgraded, run `covey cluster set --spam-signals on`\n"
}
