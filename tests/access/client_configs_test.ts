// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, ok, rejects, strictEqual } from "node:assert/strict";
import { parse } from "yaml";
import { createResource, peekResource } from "../../lib/cosi/typed.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterUUID } from "../../resources/cluster/cluster_identity.ts";
import { DEADLINE_MS } from "../support/emulated_cluster.ts";
import { startSecured } from "../support/secured_server.ts";
import { TALOS_VERSION, within } from "../support/server_process.ts";

const OMNICTL_1_9 = "grpc-go/1.81.1";
const OMNICTL_1_15 = "grpc-go/1.85.0";

/** Starts a server with the cluster "one", and returns how a client asks for its kubeconfig. */
async function startWithCluster(cleanup: AsyncDisposableStack, hasTls: boolean) {
  const server = cleanup.use(
    await startSecured({
      api: { bindAddress: "127.0.0.1:0", tls: { enabled: hasTls } },
      kubernetesProxy: { bindAddress: "127.0.0.1:0" },
      talosVersions: [{ version: TALOS_VERSION, kubernetes: ["1.34.1"] }],
    }),
  );
  const admin = await server.as("admin@example.org", "Admin");
  const spec = { talosVersion: TALOS_VERSION, kubernetesVersion: "1.34.1" };
  await createResource(admin.state, Cluster, "one", { spec });
  await within(DEADLINE_MS, "it has an ID", () => !!peekResource(server.state, ClusterUUID, "one"));
  return async (userAgent: string, grantType = "") => {
    const { kubeconfig } = await server.connect(admin, userAgent).management
      .kubeconfig({ grantType }, { metadata: { context: "one" } });
    const { clusters, users } = parse(new TextDecoder().decode(kubeconfig));
    return { cluster: clusters[0].cluster, exec: users[0].user.exec };
  };
}

Deno.test("a kubeconfig follows the rules of omnictl 1.15, and keeps its CA for older ones", async () => {
  await using cleanup = new AsyncDisposableStack();
  const ask = await startWithCluster(cleanup, true);
  const flagsByGrantType = {
    "": [],
    "auto": [],
    "authcode": [],
    "authcode-keyboard": [
      "--grant-type=authcode-keyboard",
      "--oidc-redirect-url=urn:ietf:wg:oauth:2.0:oob",
    ],
  };
  for (const [grantType, flags] of Object.entries(flagsByGrantType)) {
    const { cluster, exec } = await ask(OMNICTL_1_15, grantType);
    deepStrictEqual(Object.keys(cluster), ["server"]);
    strictEqual(exec.apiVersion, "client.authentication.k8s.io/v1");
    deepStrictEqual(exec.args.slice(5), flags);
  }
  for (const userAgent of [OMNICTL_1_9, "batuta"]) {
    const { cluster, exec } = await ask(userAgent);
    ok(cluster["certificate-authority-data"]);
    match(exec.args[5], /^--certificate-authority-data=/);
  }
});

Deno.test("omnictl 1.15 is sent to batuta ctl if only the proxy has the built-in CA", async () => {
  await using cleanup = new AsyncDisposableStack();
  const ask = await startWithCluster(cleanup, false);
  await rejects(ask(OMNICTL_1_15), /run "batuta ctl kubeconfig one"/);
  ok((await ask("batuta")).cluster["certificate-authority-data"]);
});

Deno.test("an omniconfig names the server and the caller", async () => {
  await using server = await startSecured();
  const { omniconfig } = await (await server.as("guest@example.org", "None")).management.omniconfig(
    {},
  );
  deepStrictEqual(parse(new TextDecoder().decode(omniconfig)), {
    context: "batuta",
    contexts: {
      batuta: { url: server.url, auth: { siderov1: { identity: "guest@example.org" } } },
    },
  });
});

Deno.test("invalid talosconfig and power requests are refused with the reason", async () => {
  await using server = await startSecured();
  const { management } = await server.as("admin@example.org", "Admin");
  const one = { metadata: { context: "one" } };
  await rejects(management.talosconfig({}), /talosctl requires TLS/);
  await rejects(management.talosconfig({}, one), { code: "notFound" });
  await rejects(management.talosconfig({ raw: true }, one), { code: "permissionDenied" });
  await rejects(management.talosconfig({ breakGlass: true }), /name a cluster/);
  await rejects(management.talosconfig({ breakGlass: true }, one), /auth.breakGlass/);
  await rejects(management.machinePowerOff({ machineId: "" }), { code: "notFound" });
  await rejects(management.machinePowerOn({ machineId: "a" }), /power it on manually/);
});
