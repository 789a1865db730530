// Consumer settles each sale of a Kafka topic once. docs/packages/consumers.md explains it.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"log"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/IBM/sarama"
	"idem.invalid/middleware/idem"
)

const (
	pause       = 5 * time.Second
	maxFailures = 20
)

// A Consumer is a sarama.ConsumerGroupHandler.
type Consumer struct {
	jobs, repeatable *idem.Idem
	deadLetters      sarama.SyncProducer
}

func (c *Consumer) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (c *Consumer) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (c *Consumer) ConsumeClaim(
	session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim,
) error {
	ctx := session.Context()
	for {
		select {
		case message, ok := <-claim.Messages():
			if !ok || ctx.Err() != nil {
				return nil
			}
			// A later mark would cover this message too, so do not go on without it.
			if err := c.receive(ctx, message); err != nil {
				return err
			}
			session.MarkMessage(message, "")
		case <-ctx.Done():
			return nil
		}
	}
}

// receive returns nil once the message is done, or is among the dead letters.
// Kafka cannot deliver a single message again, so the retries happen here.
func (c *Consumer) receive(ctx context.Context, message *sarama.ConsumerMessage) error {
	var sale Sale
	if err := json.Unmarshal(message.Value, &sale); err != nil {
		return c.setAside(message, err)
	}
	failures := 0
	for {
		err := c.settle(ctx, sale)
		if err == nil {
			return nil
		}
		log.Printf("sale %q: %v", sale.ID, err)

		// Waiting for another worker or for the store is no failure.
		if !errors.Is(err, idem.ErrTryLater) {
			failures++
			var refusal *idem.Error
			if errors.As(err, &refusal) || failures == maxFailures {
				return c.setAside(message, err)
			}
		}
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return ctx.Err() // The partition's next owner gets the message.
		}
	}
}

func (c *Consumer) setAside(message *sarama.ConsumerMessage, cause error) error {
	log.Printf("a dead letter: %v", cause)
	header := sarama.RecordHeader{Key: []byte("error"), Value: []byte(cause.Error())}
	_, _, err := c.deadLetters.SendMessage(&sarama.ProducerMessage{
		Topic:   message.Topic + "-dead",
		Key:     sarama.ByteEncoder(message.Key),
		Value:   sarama.ByteEncoder(message.Value),
		Headers: []sarama.RecordHeader{header},
	})
	return err
}

func main() {
	// The ttl must outlast the topic's retention, and that of its dead letters.
	jobs, err := idem.Open(os.Getenv("IDEM_STORE_URI"), idem.TTL(30*24*time.Hour))
	if err != nil {
		log.Fatal(err)
	}

	brokers, topic := strings.Split(os.Getenv("KAFKA_BROKERS"), ","), os.Getenv("TOPIC")
	config := sarama.NewConfig()
	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	config.Consumer.Return.Errors = true
	config.Producer.RequiredAcks = sarama.WaitForAll
	config.Producer.Return.Successes = true
	producer, err := sarama.NewSyncProducer(brokers, config)
	if err != nil {
		log.Fatal(err)
	}
	group, err := sarama.NewConsumerGroup(brokers, "settle-"+topic, config)
	if err != nil {
		log.Fatal(err)
	}
	go func() {
		for err := range group.Errors() {
			log.Print(err)
		}
	}()

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	context.AfterFunc(ctx, func() { log.Print("stopping") })

	// Consume returns at each rebalance or stop, after the running jobs have ended.
	consumer := &Consumer{jobs, jobs.With(idem.Repeatable()), producer}
	for ctx.Err() == nil {
		if err := group.Consume(ctx, []string{topic}, consumer); err != nil {
			log.Print(err)
			time.Sleep(pause)
		}
	}
	err = errors.Join(group.Close(), producer.Close(), jobs.Close(context.Background()))
	if err != nil {
		log.Print(err)
	}
}
