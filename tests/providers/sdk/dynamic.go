// SPDX-License-Identifier: AGPL-3.0-or-later

package main

import (
	"context"
	"fmt"
	"os"
	"path"
	"strings"
	"time"

	"github.com/cosi-project/runtime/api/v1alpha1"
	"github.com/cosi-project/runtime/pkg/resource/meta"
	"github.com/cosi-project/runtime/pkg/resource/protobuf"
	"github.com/cosi-project/runtime/pkg/resource/typed"
	"github.com/siderolabs/omni/client/api/omni/specs"
	"github.com/siderolabs/omni/client/pkg/client"
	"github.com/siderolabs/omni/client/pkg/infra"
	"github.com/siderolabs/omni/client/pkg/infra/provision"
	infrares "github.com/siderolabs/omni/client/pkg/omni/resources/infra"
	"go.uber.org/zap"
	"google.golang.org/grpc"
)

const schema = `{"type":"object","required":["cores"],"properties":{"cores":{"type":"integer","minimum":1}}}`

// record is what the provider keeps of a machine; any message will do.
type record = typed.Resource[protobuf.ResourceSpec[specs.MachineSpec, *specs.MachineSpec], recordType]

type recordType struct{}

func (recordType) ResourceDefinition() meta.ResourceDefinitionSpec {
	return meta.ResourceDefinitionSpec{
		Type:             infra.ResourceType("Machines", providerID),
		DefaultNamespace: infra.ResourceNamespace(providerID),
	}
}

// cloud does "create", "start" and "destroy", each as often as it is asked.
type cloud func(verb, name, value string) (string, error)

// A provider either puts the request into the token, or names the UUID in the status.
var namesUUID = os.Getenv("BIND") == "uuid"

func (do cloud) ProvisionSteps() []provision.Step[*record] {
	return []provision.Step[*record]{
		provision.NewStep("create", func(ctx context.Context, _ *zap.Logger, p provision.Context[*record]) error {
			name := p.GetRequestID()
			patch := "apiVersion: v1alpha1\nkind: HostnameConfig\nauto: \"off\"\nhostname: " + name + "\n"

			join := strings.Join(p.ConnectionParams.KernelArgs, " ")
			if os.Getenv("JOIN") == "user data" {
				join = p.ConnectionParams.JoinConfig + "---\n" + patch
			}

			uuid, err := do("create", name, join)
			if err != nil {
				return provision.NewRetryError(err, time.Second)
			}

			passed("create")

			if namesUUID {
				p.SetMachineUUID(strings.ToUpper(uuid))
			}

			if err = p.CreateConfigPatch(ctx, "000-hostname-"+name, []byte(patch)); err != nil {
				return provision.NewRetryError(err, time.Second)
			}

			return nil
		}),
		provision.NewStep("start", func(_ context.Context, _ *zap.Logger, p provision.Context[*record]) error {
			defer passed("start")

			_, err := do("start", p.GetRequestID(), "")

			return err
		}),
	}
}

func (do cloud) Deprovision(_ context.Context, _ *zap.Logger, _ *record, request *infrares.MachineRequest) error {
	defer passed("destroy")

	_, err := do("destroy", request.Metadata().ID(), "")

	return err
}

// passed stands still after a step until the test, which may kill somebody meanwhile, answers.
func passed(step string) {
	if os.Getenv("TELL_STEPS") != "" {
		must(ask("passed", step, ""))
	}
}

// tellWrites makes a step of each write that the SDK does for a request.
func tellWrites(ctx context.Context, method string, request, reply any, conn *grpc.ClientConn, invoke grpc.UnaryInvoker, options ...grpc.CallOption) error {
	err := invoke(ctx, method, request, reply, conn, options...)
	what := ""

	switch r := request.(type) {
	case *v1alpha1.GetRequest:
	case *v1alpha1.CreateRequest:
		what = r.Resource.Metadata.Type
	case *v1alpha1.UpdateRequest:
		m := r.NewResource.Metadata
		what = fmt.Sprint(m.Type, m.Phase, m.Annotations, len(r.NewResource.Spec.ProtoSpec))
	case interface{ GetType() string }:
		what = r.GetType()
	}

	if err == nil && what != "" && !strings.HasPrefix(what, "InfraProvider") {
		passed(path.Base(method) + " " + what)
	}

	return err
}

func runDynamic(ctx context.Context) error {
	do := cloud(ask)
	if url := os.Getenv("VCENTER"); url != "" {
		do = vcenter(ctx, url)
	}

	options := []infra.Option{
		infra.WithOmniEndpoint(os.Getenv("OMNI_ENDPOINT")),
		infra.WithConcurrency(16),
		infra.WithClientOptions(append(account(), client.WithGrpcOpts(grpc.WithChainUnaryInterceptor(tellWrites)))...),
	}
	if !namesUUID {
		options = append(options, infra.WithEncodeRequestIDsIntoTokens())
	}

	provider := must(infra.NewProvider(providerID, do, infra.ProviderConfig{Name: "Lab", Schema: schema}))

	return provider.Run(ctx, zap.Must(zap.NewProduction()), options...)
}
