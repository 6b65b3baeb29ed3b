package directory

import "context"

// textTraceSubjects is the named text that is set while the mail log records subjects.
const textTraceSubjects = "trace-subjects"

// TraceSubjects reports whether the mail log records the subjects of messages, and traces show them.
func (s *Service) TraceSubjects() bool { return s.Text(textTraceSubjects) != "" }

// EnableTraceSubjects turns TraceSubjects on.
func (s *Service) EnableTraceSubjects(ctx context.Context) error {
	return s.SetText(ctx, textTraceSubjects, "on")
}

// DisableTraceSubjects turns TraceSubjects off.
func (s *Service) DisableTraceSubjects(ctx context.Context) error {
	return s.SetText(ctx, textTraceSubjects, "")
}
