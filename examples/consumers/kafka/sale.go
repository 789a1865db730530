// The work for one message: a payout and a receipt.

package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"time"

	"idem.invalid/middleware/idem"
)

// A Sale is the value of a message.
type Sale struct {
	ID    string `json:"id"`
	Cents int    `json:"cents"`
}

func (c *Consumer) settle(ctx context.Context, sale Sale) error {
	// A rebalance cancels sarama's context, which would leave a payout in doubt.
	// That context has no deadline, so the client below limits the time.
	ctx = context.WithoutCancel(ctx)

	// A second payout is worse than a late one. After a failure, you decide.
	payout := idem.Job{Queue: "payout", Key: sale.ID, Input: sale.Cents}
	_, err := idem.Once(ctx, c.jobs, payout, func(ctx context.Context) (any, error) {
		return nil, post(ctx, "/payouts", sale)
	})
	if err != nil {
		return err
	}

	// A second receipt is better than none. After a failure, it runs again.
	receipt := idem.Job{Queue: "receipt", Key: sale.ID}
	_, err = idem.Once(ctx, c.repeatable, receipt, func(ctx context.Context) (any, error) {
		return nil, post(ctx, "/receipts", sale)
	})
	return err
}

var client = &http.Client{
	Timeout: 120 * time.Second,
	CheckRedirect: func(*http.Request, []*http.Request) error {
		return http.ErrUseLastResponse
	},
}

// post sends a single request, so a failure to connect proves that nothing was
// done. This API also does nothing before a 429.
func post(ctx context.Context, path string, sale Sale) error {
	body, err := json.Marshal(sale)
	if err != nil {
		return fmt.Errorf("%w: %w", idem.ErrNotExecuted, err)
	}
	url := os.Getenv("API_URL") + path
	request, err := http.NewRequestWithContext(ctx, "POST", url, bytes.NewReader(body))
	if err != nil {
		return fmt.Errorf("%w: %w", idem.ErrNotExecuted, err)
	}
	request.Header.Set("Content-Type", "application/json")
	response, err := client.Do(request)
	var failure *net.OpError
	if errors.As(err, &failure) && failure.Op == "dial" {
		return fmt.Errorf("%w: %w", idem.ErrNotExecuted, err)
	} else if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode == http.StatusTooManyRequests {
		return fmt.Errorf("%w: %s is busy", idem.ErrNotExecuted, path)
	}
	if response.StatusCode >= 300 {
		return fmt.Errorf("%s has answered %d", path, response.StatusCode)
	}
	return nil
}
