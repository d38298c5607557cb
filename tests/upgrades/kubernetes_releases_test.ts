// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

// Kubernetes versions from the tags of a real registry, and from an Admin.

import { deepStrictEqual, match, ok, strictEqual } from "node:assert/strict";
import { systemClock } from "../../lib/base/clock.ts";
import { silentLogger } from "../../lib/base/log.ts";
import { openState } from "../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../lib/cosi/store/memory.ts";
import { listResources as listStored } from "../../lib/cosi/typed.ts";
import { digestOf } from "../../adapters/registry/manifest.ts";
import { temporaryDirectory } from "../../adapters/registry/testing.ts";
import { KubernetesReleaseList } from "../../resources/kubernetes/kubernetes_release.ts";
import { OfferedTalosVersion } from "../../resources/talos/talos_version.ts";
import { parseConfig } from "../../server/config/parse_config.ts";
import { kubernetesReleaseReconcilers } from "../../server/seed/kubernetes_releases.ts";
import { startDockerRegistry } from "../support/docker_registry.ts";
import { hasProgram } from "../support/lab_server.ts";
import { startServerProcess, TALOS_VERSION, within } from "../support/server_process.ts";
import { openTerminal } from "../support/terminal.ts";

const HAS_REGISTRY = hasProgram("docker-registry", "--version");
const CONTROL_PLANE = ["apiserver", "controller-manager", "scheduler", "proxy"];
const DAY_MS = 86_400_000;

async function push(host: string, name: string, tag: string): Promise<void> {
  const base = `http://${host}/v2/k8s/${name}`;
  const send = async (method: string, url: string, init: RequestInit = {}) => {
    const response = await fetch(url, { method, ...init });
    ok(response.ok, await response.text());
    return response.headers.get("location");
  };
  const digest = digestOf("{}");
  const upload = await send("POST", `${base}/blobs/uploads/`);
  await send("PUT", `${upload}&digest=${digest}`, { body: "{}" });
  const mediaType = "application/vnd.oci.image.manifest.v1+json";
  const config = { mediaType: "application/vnd.oci.image.config.v1+json", digest, size: 2 };
  await send("PUT", `${base}/manifests/${tag}`, {
    headers: { "content-type": mediaType },
    body: JSON.stringify({ schemaVersion: 2, mediaType, config, layers: [] }),
  });
}

Deno.test({
  name: `releases are learned from a registry${
    HAS_REGISTRY ? "" : " (skipped: docker-registry is not installed)"
  }`,
  ignore: !HAS_REGISTRY,
  fn: async () => {
    using directory = temporaryDirectory();
    await using cleanup = new AsyncDisposableStack();
    const registry = cleanup.use(await startDockerRegistry(directory.path));
    const { host } = registry;
    const state = await openState({ store: openMemoryStore(), clock: systemClock });
    cleanup.defer(() => state.close());
    for (const tag of ["v1.34.10", "v1.34.2", "v1.36.0", "v1.35.1", "v1.35.0-rc.1", "latest"]) {
      for (const name of CONTROL_PLANE) await push(host, `kube-${name}`, tag);
      if (tag !== "v1.35.1") await push(host, "kubelet", tag);
    }
    /** Starts as a server does, and returns the offers once both reconcilers have run. */
    const start = async (nowMs: number, more: object = {}) => {
      const config = parseConfig(JSON.stringify({
        machineApiAdvertisedUrl: "grpc://127.0.0.1:1",
        siderolink: { allowLocalAdvertised: true },
        wireguard: { enabled: false, advertisedEndpoint: "127.0.0.1:1" },
        state: { kind: "memory" },
        kubernetesRegistry: `${host}/k8s`,
        kubernetesReleases: { discover: true, registryUrl: `http://${host}` },
        talosVersions: ["1.12.11", "1.13.9"].map((version) => ({
          version,
          kubernetes: ["1.34.1"],
        })),
        ...more,
      }));
      const ports = { clock: { nowMs: () => nowMs }, log: silentLogger };
      for (const { reconcile } of kubernetesReleaseReconcilers(state, config, ports)) {
        await reconcile("", new AbortController().signal, () => {});
      }
      return listStored(state, OfferedTalosVersion)
        .map(({ spec }) => spec.compatibleKubernetesVersions.join(" "));
    };
    const configured = ["1.34.1", "1.34.1"];
    deepStrictEqual(
      await start(DAY_MS, {
        kubernetesReleases: { discover: false, registryUrl: `http://${host}` },
      }),
      configured,
    );
    deepStrictEqual(
      await start(DAY_MS, { registry: { enabled: true, offline: true } }),
      configured,
    );
    const first = ["1.34.1 1.34.2 1.34.10", "1.34.1 1.34.2 1.34.10 1.36.0"];
    deepStrictEqual(await start(DAY_MS), first);
    deepStrictEqual(
      listStored(state, OfferedTalosVersion)[0]?.spec.discoveredKubernetesVersions,
      ["1.34.2", "1.34.10"],
    );
    await push(host, "kubelet", "v1.35.1");
    deepStrictEqual(await start(DAY_MS + 1), first, "a restart uses the stored list");
    const second = await start(2 * DAY_MS);
    strictEqual(second[0], `${first[0]} 1.35.1`);
    await registry[Symbol.asyncDispose]();
    deepStrictEqual(await start(3 * DAY_MS), second, "an outage removes nothing");
    match(listStored(state, KubernetesReleaseList)[0]?.spec.error ?? "", /Cannot reach/);
    deepStrictEqual(await start(3 * DAY_MS, { kubernetesRegistry: `${host}/other` }), configured);
  },
});

Deno.test("an Admin adds and withdraws a release while the registry hangs", async () => {
  using directory = temporaryDirectory();
  await using cleanup = new AsyncDisposableStack();
  const silent = cleanup.use(Deno.listen({ hostname: "127.0.0.1", port: 0 }));
  let isAsked = false;
  silent.accept().then((connection) => isAsked = Boolean(cleanup.use(connection)), () => {});
  const registryUrl = `http://127.0.0.1:${silent.addr.port}`;
  const settings = { kubernetesReleases: { discover: true, registryUrl } };
  const server = cleanup.use(await startServerProcess({ settings }));
  await within(60_000, "the registry is asked", () => isAsked);
  const endpoint = `http://127.0.0.1:${server.apiPort}`;
  const { run, fail } = openTerminal(directory.path, { BATUTA_ENDPOINT: endpoint });
  const cluster = (id: string) =>
    JSON.stringify({
      metadata: { type: "Clusters.omni.sidero.dev", id },
      spec: { talosversion: TALOS_VERSION, kubernetesversion: "1.34.3" },
    });
  for (const id of ["a", "b"]) {
    await Deno.writeTextFile(`${directory.path}/${id}.yaml`, cluster(id));
  }
  const refusal = /is not offered.*"batuta ctl kubernetes-release offer 1\.34\.3"/;
  match(await fail("batuta ctl apply -f a.yaml --yes"), refusal);
  match(await fail("batuta ctl kubernetes-release offer 1.60.0"), /no offered Talos version/);
  match(await run("batuta ctl kubernetes-release offer v1.34.3"), /1\.34\.3 is offered/);
  await run("batuta ctl apply -f a.yaml --yes");
  await run("batuta ctl kubernetes-release withdraw 1.34.3");
  match(await fail("batuta ctl apply -f b.yaml --yes"), refusal);
  match(await fail("batuta ctl media 1.99.0"), /image factory has no Talos 1\.99\.0/);
});
