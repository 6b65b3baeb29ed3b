package mailbox_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/memory"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/mailbox/mailboxtest"
	"github.com/covey-mail/covey/storage"
)

// limited returns a service with budgets that never wait, and the chunks that it proposes.
func limited(t *testing.T, uploadBytes int64) (*mailbox.Service, *[][]byte) {
	c := mailboxtest.New(t, 1)
	chunks := new([][]byte)
	c.Fail(func(_ covey.ShardID, cmd storage.Command) error {
		if chunk, ok := cmd.(storage.Chunk); ok {
			for len(*chunks) <= int(chunk.N) { // they may arrive out of order
				*chunks = append(*chunks, nil)
			}
			(*chunks)[chunk.N] = bytes.Clone(chunk.Data)
		}
		return nil
	})
	uploads, proposals := memory.New(uploadBytes, 0), memory.New(1<<20, 0)
	t.Cleanup(func() {
		if u, p := uploads.Stats().Used, proposals.Stats().Used; u != 0 || p != 0 {
			t.Errorf("%d bytes for uploads and %d for proposals are still reserved", u, p)
		}
	})
	return mailbox.New(mailbox.Config{Shards: c, Uploads: mailbox.NewSequence(1, 1), UploadMemory: uploads, ProposalMemory: proposals}), chunks
}

func TestUploadUsesShorterChunksWhenMemoryIsScarce(t *testing.T) {
	var message bytes.Buffer
	for i := 0; message.Len() < 3*storage.ChunkSize; i++ {
		fmt.Fprintf(&message, "line %d\r\n", i)
	}
	for name, test := range map[string]struct {
		budget int64
		chunk  int
	}{
		"the minimum": {128 << 10, 64 << 10},
		"one buffer":  {640 << 10, storage.ChunkSize},
		"two buffers": {4 << 20, storage.ChunkSize},
	} {
		t.Run(name, func(t *testing.T) {
			s, chunks := limited(t, test.budget)
			up := s.NewUpload([]covey.ShardID{1}, []byte("Received: x\r\n\r\n"))
			defer up.Close()
			if err := up.ReadFrom(t.Context(), bytes.NewReader(message.Bytes())); err != nil {
				t.Fatal(err)
			}
			if got := len((*chunks)[0]); got != test.chunk {
				t.Errorf("the first chunk has %d bytes, want %d", got, test.chunk)
			}
			want := "Received: x\r\n\r\n" + message.String()
			if string(bytes.Join(*chunks, nil)) != want || up.Body().Size != int64(len(want)) || int(up.Body().Chunks) != len(*chunks) {
				t.Errorf("%d chunks and %+v are not the message of %d bytes", len(*chunks), up.Body(), len(want))
			}
		})
	}
}

func TestUploadIsDeferredBeforeItsDataIsRead(t *testing.T) {
	s, _ := limited(t, 128<<10)
	other, err := s.Admit(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer other.Release()
	up := s.NewUpload([]covey.ShardID{1}, nil)
	defer up.Close()
	err = up.ReadFrom(t.Context(), iotest.ErrReader(errors.New("the data was read")))
	if !errors.Is(err, memory.ErrExhausted) || !errors.Is(err, covey.Unavailable) {
		t.Errorf("got %v, want ErrExhausted", err)
	}
}

// A small message can have a structure that takes megabytes.
func TestUploadPaysForItsStructure(t *testing.T) {
	message := "Content-Type: multipart/mixed; boundary=b\r\n\r\n" + strings.Repeat("--b\r\n\r\n", 8000)
	for budget, want := range map[int64]error{512 << 10: memory.ErrExhausted, 8 << 20: nil} {
		s, _ := limited(t, budget)
		other, err := s.Admit(t.Context()) // an upload that is alone may exceed the budget
		if err != nil {
			t.Fatal(err)
		}
		up := s.NewUpload([]covey.ShardID{1}, nil)
		if err := up.ReadFrom(t.Context(), strings.NewReader(message)); !errors.Is(err, want) {
			t.Errorf("with %d bytes: got %v, want %v", budget, err, want)
		}
		up.Close()
		other.Release()
	}
}

// Senders take turns, but one that sends nothing keeps the next one waiting only briefly.
func TestSlowSenderLosesItsTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		turns := memory.New(1, time.Minute)
		s := mailbox.New(mailbox.Config{UploadTurns: turns})
		slow, err := s.Admit(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		defer slow.Release()
		admitted := make(chan error)
		go func() {
			next, err := s.Admit(t.Context())
			next.Release()
			admitted <- err
		}()
		synctest.Wait()
		if turns.Stats().Waiting != 1 {
			t.Error("the second sender does not wait for its turn")
		}
		if err := <-admitted; err != nil {
			t.Error(err)
		}
	})
}

// Slots must not limit the rate of small messages from senders on slow lines.
func TestManySlowSendersAreAdmitted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := mailbox.New(mailbox.Config{UploadTurns: memory.New(20, time.Second)})
		var senders sync.WaitGroup
		for range 500 {
			senders.Go(func() {
				a, err := s.Admit(t.Context())
				if err != nil {
					t.Error(err)
				}
				<-time.After(time.Minute)
				a.Release()
			})
		}
		senders.Wait()
	})
}

func TestLargeMessageRegainsASlot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		slots := memory.New(1, time.Minute)
		s := mailbox.New(mailbox.Config{Uploads: mailbox.NewSequence(1, 1), UploadTurns: slots})
		late, err := s.Admit(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		other, err := slots.Reserve(t.Context(), 1) // once the first sender has lost the slot
		if err != nil {
			t.Fatal(err)
		}
		up := s.NewUpload([]covey.ShardID{1}, nil)
		up.Use(late)
		done := make(chan error)
		go func() { done <- up.ReadFrom(t.Context(), bytes.NewReader(make([]byte, 100<<10))) }()
		if synctest.Wait(); slots.Stats().Waiting != 1 {
			t.Error("a large message continues without a slot")
		}
		other.Release()
		if err := <-done; err != nil {
			t.Error(err)
		}
		if up.Close(); slots.Stats().Used != 0 {
			t.Error("the slot was not released")
		}
	})
}

// stalledShards never answers for shard 1.
type stalledShards struct{ mailbox.Shards }

func (stalledShards) Propose(ctx context.Context, id covey.ShardID, _ storage.Command) (*storage.Result, error) {
	if id == 1 {
		<-ctx.Done()
		return nil, covey.Errorf(covey.Unknown, "no answer")
	}
	return &storage.Result{}, nil
}

func TestStalledShardDoesNotKeepOutOtherMail(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const wait, senders = 10 * time.Second, 4
		s := mailbox.New(mailbox.Config{
			Shards: stalledShards{}, Uploads: mailbox.NewSequence(1, 1), UploadMemory: memory.New(16<<20, wait),
			ProposalMemory: memory.New(mailbox.ChunkProposalMemory, wait), UploadTurns: memory.New(senders, wait),
		})
		var stalled sync.WaitGroup
		defer stalled.Wait()
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		for range senders {
			stalled.Go(func() {
				up := s.NewUpload([]covey.ShardID{1}, nil)
				defer up.Close()
				up.Keep()
				_ = up.ReadFrom(ctx, bytes.NewReader(make([]byte, 3*storage.ChunkSize))) // ends with ctx
			})
		}
		synctest.Wait()
		up := s.NewUpload([]covey.ShardID{2}, nil)
		defer up.Close()
		if err := up.ReadFrom(ctx, strings.NewReader("Subject: a\r\n\r\nb\r\n")); err != nil {
			t.Fatal(err)
		}
		soon, stop := context.WithTimeout(ctx, time.Millisecond)
		defer stop()
		if _, err := s.Insist(soon, 2, storage.Deliver{Body: up.Body()}); err != nil {
			t.Errorf("a small message for another shard: %v", err)
		}
	})
}
