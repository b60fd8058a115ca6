package quorate

import (
	"context"
	"testing"
	"time"
)

func TestWaitingCheckLeavesASilentNodeWhileItsIDIsKept(t *testing.T) {
	check := call{operation: OperationCheck, repeatable: true, wait: checkRoundMax}
	s := newSchedule(context.Background(), &check, timeoutMax)
	if got := s.patience(s.start, s.end); got != 50*time.Second {
		t.Errorf("the attempt may take %v", got)
	}
}
