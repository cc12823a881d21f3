// Command tls writes and watches a key of an encrypted cluster: tls LOGIN AUTHORITY ADDRESS...
package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log"
	"os"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func main() {
	login, roots := must(tls.LoadX509KeyPair(os.Args[1], os.Args[1])), x509.NewCertPool()
	roots.AppendCertsFromPEM(must(os.ReadFile(os.Args[2])))
	config := &tls.Config{Certificates: []tls.Certificate{login}, RootCAs: roots}
	client := must(clientv3.New(clientv3.Config{Endpoints: os.Args[3:], TLS: config}))
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	must(0, client.Sync(ctx))
	revision := must(client.Put(ctx, "go", "encrypted")).Header.Revision
	fmt.Printf("%s\n", (<-client.Watch(ctx, "go", clientv3.WithRev(revision))).Events[0].Kv.Value)
}
