// SPDX-License-Identifier: AGPL-3.0-or-later

import assert from "node:assert/strict";
import { match } from "node:assert/strict";
import type { Tree } from "../../adapters/kubernetes/objects.ts";
import { CodedError, formatError } from "../../lib/base/errors.ts";
import { encodeConfig, loadConfig } from "../../talos/config/config_load.ts";
import { readKubernetesAccess } from "./kubeconfig.ts";
import { concealedConfig, decryptedValuesOf } from "./secrets.ts";
import { reportDrains } from "./sections/drains.ts";

const NO_NODES = {
  isAdmin: false,
  isSelection: false,
  hasApi: true,
  refusing: [],
  nodes: [],
  controlPlanes: [],
  failures: [],
  etcd: "",
};

Deno.test("a kubeconfig may have a token and a path, but no credential plugin", async () => {
  using cleanup = new DisposableStack();
  const file = cleanup.adopt(Deno.makeTempFileSync(), Deno.removeSync);
  const read = (user: object) => {
    Deno.writeTextFileSync(
      file,
      JSON.stringify({
        "current-context": "a",
        contexts: [{ name: "a", context: { cluster: "b", user: "c" } }],
        clusters: [{ name: "b", cluster: { server: "https://[::1]/k8s/" } }],
        users: [{ name: "c", user }],
      }),
    );
    return readKubernetesAccess(file);
  };
  assert.deepEqual(await read({ token: "t\n" }), {
    host: "::1",
    port: 443,
    prefix: "/k8s",
    headers: { authorization: "Bearer t" },
    tls: { verifyAddress: "::1", insecure: false },
  });
  await assert.rejects(read({ exec: { command: "login" } }), /credential plugins are not run/);
});

Deno.test("a diff hides the values that SOPS had encrypted", () => {
  const config = "version: v1alpha1\nmachine: {nodeLabels: {a: public, b: pin}}";
  const secrets = decryptedValuesOf(config.replace("pin", "'ENC[x]'"), config);
  assert.match(encodeConfig(concealedConfig(loadConfig(config), secrets)), /a: public\s+b: '\*+'/);
});

Deno.test("a degraded database is serious, and a forbidden list is not checked", async () => {
  const database = {
    metadata: { namespace: "shop", name: "db" },
    spec: { instances: 3 },
    status: { readyInstances: 1 },
  };
  const list = (path: string) => {
    if (path.endsWith("/poddisruptionbudgets")) {
      return Promise.reject(new CodedError("unavailable", "403"));
    }
    return Promise.resolve(path.includes("cnpg.io") ? [database] : []);
  };
  const lines = await reportDrains({ ...NO_NODES, list }, 0);
  assert.deepEqual(lines.map(({ status }) => status), ["notChecked", "serious"]);
  assert.match(lines[1]?.message ?? "", /cloudnative-pg: .*shop\/db/);
});

Deno.test("a drain that stops many workloads names a few, and those of the cluster first", async () => {
  const status = { phase: "Running", conditions: [{ type: "Ready", status: "True" }] };
  const podOf = (namespace: string, name: string) => {
    const ownerReferences = [{ kind: "StatefulSet", name, controller: true }];
    return { metadata: { namespace, name, ownerReferences }, spec: { nodeName: "a" }, status };
  };
  const objects: Readonly<Record<string, readonly Tree[]>> = {
    "/api/v1/nodes": ["a", "b"].map((name) => ({ metadata: { name }, status })),
    "/api/v1/pods": [
      ...Array.from({ length: 80 }, (_, at) => podOf("apps", `app-${at}`)),
      podOf("kube-system", "coredns"),
    ],
  };
  const list = (path: string) => Promise.resolve([...objects[path.replace(/\?.*/, "")] ?? []]);
  const lines = await reportDrains({ ...NO_NODES, list }, 0);
  const { message = "" } = lines.find(({ code }) => code === "WorkloadGoesDown") ?? {};
  assert.match(message, /pod of StatefulSet kube-system\/coredns, .* and 71 more$/);
});

Deno.test("a kubeconfig that is no valid YAML is refused with the cause", async () => {
  using cleanup = new DisposableStack();
  const file = cleanup.adopt(Deno.makeTempFileSync(), Deno.removeSync);
  for (
    const [text, cause] of [
      ["contexts:\n\t- name: a", /tab/],
      ["contexts:\n\u00a0\u00a0- name: a", /no-break space/],
      ["```yaml\ncontexts: []\n```", /code fence/],
    ] as const
  ) {
    Deno.writeTextFileSync(file, text);
    match(await readKubernetesAccess(file).then(() => "", formatError), cause);
  }
});
