// SPDX-License-Identifier: AGPL-3.0-or-later

// The reference server and the client of the benchmark "state".
//
//	state_peer serve [FILE]                     the COSI runtime's state, with FILE in bbolt
//	state_peer ADDRESS CALL COUNT MILLISECONDS  prints calls or events per second, or ms for a list
//
// COUNT is the number of concurrent callers, of watches, or of listed resources.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	api "github.com/cosi-project/runtime/api/v1alpha1"
	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/cosi-project/runtime/pkg/state"
	"github.com/cosi-project/runtime/pkg/state/impl/inmem"
	"github.com/cosi-project/runtime/pkg/state/impl/namespaced"
	"github.com/cosi-project/runtime/pkg/state/impl/store"
	"github.com/cosi-project/runtime/pkg/state/impl/store/bolt"
	"github.com/cosi-project/runtime/pkg/state/protobuf/server"
	"go.etcd.io/bbolt"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
)

const kind = "bench/item"

var (
	ctx       = context.Background()
	namespace = fmt.Sprint("bench-", time.Now().UnixNano())
	spec      = &api.Spec{ProtoSpec: make([]byte, 1024)}
	client    api.StateClient
)

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}

	return value
}

func serve(files []string) {
	build := inmem.Build

	if len(files) > 0 {
		open := func() (*bbolt.DB, error) { return bbolt.Open(files[0], 0o600, nil) }
		file := must(bolt.NewBackingStore(open, store.ProtobufMarshaler{}))
		build = func(name resource.Namespace) state.CoreState {
			return inmem.NewStateWithOptions(inmem.WithBackingStore(file.WithNamespace(name)))(name)
		}
	}

	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	service := grpc.NewServer()
	api.RegisterStateServer(service, server.NewState(namespaced.NewState(build)))
	log.Printf(`"address":"%s","msg":"listening"`, listener.Addr())
	log.Fatal(service.Serve(listener))
}

func create(id int) *api.Resource {
	metadata := &api.Metadata{Namespace: namespace, Type: kind, Id: strconv.Itoa(id), Version: "undefined", Phase: "running"}

	return must(client.Create(ctx, &api.CreateRequest{
		Resource: &api.Resource{Metadata: metadata, Spec: spec},
		Options:  &api.CreateOptions{},
	})).Resource
}

func update(item *api.Resource) *api.Resource {
	return must(client.Update(ctx, &api.UpdateRequest{NewResource: item, Options: &api.UpdateOptions{}})).Resource
}

// inParallel runs the function for each index below count, and waits for all.
func inParallel(count int, run func(index int)) {
	var group sync.WaitGroup

	for index := range count {
		group.Go(func() { run(index) })
	}

	group.Wait()
}

// rate returns the calls per second of concurrent callers, each with a resource of its own.
func rate(callers int, duration time.Duration, call func(*api.Resource) *api.Resource) float64 {
	items := make([]*api.Resource, callers)
	inParallel(callers, func(index int) { items[index] = create(-1 - index) })

	var calls atomic.Int64

	start := time.Now()

	inParallel(callers, func(index int) {
		for time.Since(start) < duration {
			items[index] = call(items[index])
			calls.Add(1)
		}
	})

	return float64(calls.Load()) / time.Since(start).Seconds()
}

// watch returns the events per second. Each update waits until every watch has received it.
func watch(count int, duration time.Duration) float64 {
	streams := make([]api.State_WatchClient, count)
	item := create(0)

	inParallel(count, func(index int) {
		streams[index] = must(client.Watch(ctx, &api.WatchRequest{Namespace: namespace, Type: kind, Options: &api.WatchOptions{}, ApiVersion: 1}))
		must(streams[index].Recv()) // An empty response confirms the watch.
	})

	events, start := 0, time.Now()

	for time.Since(start) < duration {
		item = update(item)

		for _, stream := range streams {
			events += len(must(stream.Recv()).Event)
		}
	}

	return float64(events) / time.Since(start).Seconds()
}

// list returns the milliseconds for one list of this many resources.
func list(count int) float64 {
	inParallel(count, func(index int) { create(index) })

	start := time.Now()
	stream := must(client.List(ctx, &api.ListRequest{Namespace: namespace, Type: kind, Options: &api.ListOptions{}}))

	for range count {
		must(stream.Recv())
	}

	if _, err := stream.Recv(); !errors.Is(err, io.EOF) {
		log.Fatalf("the list does not end after %d resources: %v", count, err)
	}

	return time.Since(start).Seconds() * 1000
}

func measure(call string, count int, duration time.Duration) float64 {
	var lastID atomic.Int64

	switch call {
	case "Get":
		return rate(count, duration, func(item *api.Resource) *api.Resource {
			return must(client.Get(ctx, &api.GetRequest{Namespace: namespace, Type: kind, Id: item.Metadata.Id, Options: &api.GetOptions{}})).Resource
		})
	case "Create":
		return rate(count, duration, func(*api.Resource) *api.Resource { return create(int(lastID.Add(1))) })
	case "Update":
		return rate(count, duration, update)
	case "Watch":
		return watch(count, duration)
	case "List":
		return list(count)
	}

	log.Fatalf("there is no call %q", call)

	return 0
}

func main() {
	if os.Args[1] == "serve" {
		serve(os.Args[2:])
	}

	client = api.NewStateClient(must(grpc.NewClient(os.Args[1], grpc.WithTransportCredentials(insecure.NewCredentials()))))
	duration := time.Duration(must(strconv.Atoi(os.Args[4]))) * time.Millisecond
	fmt.Println(measure(os.Args[2], must(strconv.Atoi(os.Args[3])), duration))
}
