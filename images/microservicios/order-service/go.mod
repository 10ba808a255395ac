module andamio/order-service

go 1.27.0

require github.com/rabbitmq/amqp091-go v1.17.0
