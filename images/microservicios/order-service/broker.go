package main

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"log"
	"sync/atomic"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// What RabbitMQ keeps for us. An order goes to the exchange, which copies it into both:
const (
	exchange = "orders"
	kitchen  = "kitchen" // a queue: each order goes to one worker, and is deleted when that one acknowledges it
	history  = "book"    // a stream: whatever happens to an order, in sequence; nothing is deleted by reading it
)

const (
	// heartbeat is long enough for a broker that lacks CPU: after a lost connection it has to send the whole book again.
	heartbeat = 30 * time.Second
	// prefetch is how many notes may be under way; a stream requires a limit. They are acknowledged in batches.
	prefetch = 500
	batch    = 100
)

// Broker connects to RabbitMQ, and again whenever the connection is lost.
type Broker struct {
	url     string
	channel atomic.Pointer[amqp.Channel] // for publishing
	book    atomic.Pointer[Book]         // what the stream says; nil until it was read to its end once
}

// Place returns when the order is on the broker's disk. Until then it tries again: an order that arrives twice has the
// same id, and counts once.
func (b *Broker) Place(ctx context.Context, order Order) error {
	body, err := json.Marshal(order)
	if err != nil {
		return err
	}
	message := amqp.Publishing{ContentType: "application/json", DeliveryMode: amqp.Persistent, Body: body}
	return b.publish(ctx, exchange, "", message)
}

func (b *Broker) publish(ctx context.Context, exchange, key string, message amqp.Publishing) error {
	for !b.confirmed(ctx, exchange, key, message) {
		select {
		case <-ctx.Done():
			return errors.New("the broker does not answer")
		case <-time.After(100 * time.Millisecond):
		}
	}
	return nil
}

func (b *Broker) confirmed(ctx context.Context, exchange, key string, message amqp.Publishing) bool {
	channel := b.channel.Load()
	if channel == nil {
		return false
	}
	confirmation, err := channel.PublishWithDeferredConfirm(exchange, key, false, false, message)
	if err != nil {
		return false
	}
	// False, too, if the connection is lost before the answer.
	stored, err := confirmation.WaitContext(ctx)
	return stored && err == nil
}

// Follow keeps the book up to date, for as long as the program runs.
func (b *Broker) Follow() {
	for {
		log.Printf("connection to the broker: %v", b.session())
		time.Sleep(time.Second)
	}
}

func (b *Broker) session() error {
	connection, err := amqp.DialConfig(b.url, amqp.Config{Heartbeat: heartbeat})
	if err != nil {
		return err
	}
	defer connection.Close()
	channel, err := connection.Channel()
	if err != nil {
		return err
	}
	if err := declare(channel); err != nil {
		return err
	}
	notes, err := consume(connection)
	if err != nil {
		return err
	}
	// The broker may close one channel alone. Closing the connection then ends the notes, and this session.
	closed := channel.NotifyClose(make(chan *amqp.Error, 1))
	go func() {
		<-closed
		connection.Close()
	}()
	b.channel.Store(channel)
	log.Print("connection to the broker: open")

	// Each connection begins a new book, so that it is the broker's truth, whatever happened meanwhile. The old one stays
	// in use until the new one is complete: when a mark arrives that we write at the end of the stream.
	book, mark := NewBook(), rand.Text()
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	go b.publish(ctx, "", history, amqp.Publishing{MessageId: mark})
	for note := range notes {
		var order Order
		if note.MessageId == mark {
			b.book.Store(book)
		} else if json.Unmarshal(note.Body, &order) == nil {
			book.Enter(order)
		}
		if note.DeliveryTag%batch == 0 {
			if err := note.Ack(true); err != nil {
				return err
			}
		}
	}
	return errors.New("lost")
}

// consume reads the stream from its beginning, on a channel of its own. The broker serves a channel in one process, so
// new orders would otherwise wait until the book has been sent.
func consume(connection *amqp.Connection) (<-chan amqp.Delivery, error) {
	channel, err := connection.Channel()
	if err != nil {
		return nil, err
	}
	if err := channel.Qos(prefetch, 0, false); err != nil {
		return nil, err
	}
	return channel.Consume(history, "", false, false, false, false, amqp.Table{"x-stream-offset": "first"})
}

// declare creates what does not exist yet. The arguments of a queue stay as they were when it was created.
func declare(channel *amqp.Channel) error {
	return errors.Join(
		channel.Confirm(false),
		channel.ExchangeDeclare(exchange, amqp.ExchangeFanout, true, false, false, false, nil),
		queue(channel, kitchen, amqp.Table{
			"x-queue-type": "quorum",
			// However often its workers are killed, an order is never dropped.
			"x-delivery-limit": -1,
		}),
		queue(channel, history, amqp.Table{
			"x-queue-type": "stream",
			// The oldest part is deleted when there is more: some 20,000 orders.
			"x-max-length-bytes":              20_000_000,
			"x-stream-max-segment-size-bytes": 5_000_000,
		}),
	)
}

func queue(channel *amqp.Channel, name string, arguments amqp.Table) error {
	if _, err := channel.QueueDeclare(name, true, false, false, false, arguments); err != nil {
		return err
	}
	return channel.QueueBind(name, "", exchange, false, nil)
}
