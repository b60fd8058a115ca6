// go-redis URL KEY [CA]: runs the commands that ../libraries.rs describes, and prints their replies.
package main

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"log"
	"os"
	"time"

	"github.com/redis/go-redis/v9"
)

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func main() {
	options, key := must(redis.ParseURL(os.Args[1])), os.Args[2]
	if len(os.Args) > 3 {
		options.TLSConfig.RootCAs = x509.NewCertPool()
		options.TLSConfig.RootCAs.AppendCertsFromPEM(must(os.ReadFile(os.Args[3])))
	}
	client, ctx := redis.NewClient(options), context.Background()

	fmt.Println(must(client.Incr(ctx, key).Result()))
	pipeline := client.Pipeline()
	added, expires := pipeline.IncrBy(ctx, key, 5), pipeline.Expire(ctx, key, time.Hour)
	must(pipeline.Exec(ctx))
	fmt.Println(added.Val(), expires.Val())
	transaction := client.TxPipeline()
	added, expires = transaction.Incr(ctx, key), transaction.ExpireNX(ctx, key, time.Hour)
	must(transaction.Exec(ctx))
	fmt.Println(added.Val(), expires.Val())
	if _, isRefused := errors.AsType[redis.Error](client.Eval(ctx, "return 1", nil).Err()); isRefused {
		fmt.Println("refused")
	}
	values := must(client.MGet(ctx, key, "missing").Result())
	fmt.Println(values[0], values[1] == nil)
}
