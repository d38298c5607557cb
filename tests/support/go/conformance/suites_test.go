// SPDX-License-Identifier: AGPL-3.0-or-later

// The suites of COSI's own module, against servers that the command in BATUTA_SERVER (a JSON list) starts.
package conformance

import (
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/cosi-project/runtime/api/v1alpha1"
	controllers "github.com/cosi-project/runtime/pkg/controller/conformance"
	"github.com/cosi-project/runtime/pkg/controller/runtime"
	"github.com/cosi-project/runtime/pkg/controller/runtime/options"
	"github.com/cosi-project/runtime/pkg/resource/protobuf"
	"github.com/cosi-project/runtime/pkg/state"
	states "github.com/cosi-project/runtime/pkg/state/conformance"
	"github.com/cosi-project/runtime/pkg/state/protobuf/client"
	"github.com/stretchr/testify/require"
	"github.com/stretchr/testify/suite"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
)

func init() {
	if err := errors.Join(
		protobuf.RegisterResource(states.PathResourceType, &states.PathResource{}),
		protobuf.RegisterResource(controllers.IntResourceType, &controllers.IntResource{}),
		protobuf.RegisterResource(controllers.StrResourceType, &controllers.StrResource{}),
		protobuf.RegisterResource(controllers.SentenceResourceType, &controllers.SentenceResource{}),
	); err != nil {
		panic(err)
	}
}

var listening = regexp.MustCompile(`"address":"([^"]+)".*"listening"`)

// emptyState starts a server that ends with the test.
func emptyState(t *testing.T) state.State {
	var command []string

	require.NoError(t, json.Unmarshal([]byte(os.Getenv("BATUTA_SERVER")), &command))

	log, err := os.Create(filepath.Join(t.TempDir(), "log"))
	require.NoError(t, err)

	defer log.Close()

	printed := func() string {
		text, _ := os.ReadFile(log.Name())

		return string(text)
	}

	server := exec.CommandContext(t.Context(), command[0], append(command[1:], "--address", "127.0.0.1:0", "--data", t.TempDir())...)
	server.Stdout, server.Stderr = log, log
	server.Cancel = func() error { return server.Process.Signal(syscall.SIGTERM) }
	server.WaitDelay = time.Minute

	require.NoError(t, server.Start())
	t.Cleanup(func() {
		_ = server.Wait()

		if t.Failed() || !server.ProcessState.Success() {
			t.Errorf("the server (%s) printed:\n%s", server.ProcessState, printed())
		}
	})
	require.Eventually(t, func() bool { return listening.MatchString(printed()) }, time.Minute, 20*time.Millisecond)

	connection, err := grpc.NewClient(listening.FindStringSubmatch(printed())[1], grpc.WithTransportCredentials(insecure.NewCredentials()))
	require.NoError(t, err)
	t.Cleanup(func() { connection.Close() })

	return state.WrapCore(client.NewAdapter(v1alpha1.NewStateClient(connection)))
}

func TestState(t *testing.T) {
	suite.Run(t, &states.StateSuite{State: emptyState(t), Namespaces: strings.Fields("one two three four default")})
}

func TestRuntime(t *testing.T) {
	var caches []options.Option

	for kind, namespaces := range map[string]string{
		controllers.IntResourceType:      "default ints metrics q-int q-sleep-in source source1 source2 target",
		controllers.StrResourceType:      "default metrics modify-with-result-source modify-with-result-target q-sleep-out q-str strings",
		controllers.SentenceResourceType: "sentences",
	} {
		for _, namespace := range strings.Fields(namespaces) {
			caches = append(caches, options.WithCachedResource(namespace, kind))
		}
	}

	t.Run("direct", runControllers(nil))
	t.Run("cached", runControllers(caches))
}

func runControllers(caches []options.Option) func(*testing.T) {
	return func(t *testing.T) {
		suite.Run(t, &controllers.RuntimeSuite{
			MetricsReadCacheEnabled: caches != nil,
			SetupRuntime: func(s *controllers.RuntimeSuite) {
				var err error

				s.State = emptyState(s.T())
				s.Runtime, err = runtime.NewRuntime(s.State, zap.NewNop(), caches...)
				s.Require().NoError(err)
			},
		})
	}
}
