package admin

import "testing"

func TestForecastText(t *testing.T) {
	for want, u := range map[string]DiskUsage{
		"needs 3 days of history": {},
		"not growing":             {HistoryDays: 3, Growth: -1},
		"full now":                {DaysUntilFull: new(0.0)},
		"full within a day":       {DaysUntilFull: new(0.1)},
		"full in 1 day":           {DaysUntilFull: new(1.9)},
		"full in 729 days":        {DaysUntilFull: new(729.0)},
		"full in 2 years":         {DaysUntilFull: new(730.0)},
		"full in over 10 years":   {DaysUntilFull: new(1e15)},
	} {
		if got := u.Forecast(); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
