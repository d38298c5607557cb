// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, ok, rejects, strictEqual } from "node:assert/strict";
import { openState } from "../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../lib/cosi/store/memory.ts";
import { listResources, putResource } from "../../lib/cosi/typed.ts";
import { secureRandom } from "../../link/addresses.ts";
import { ClusterConfigVersion } from "../../resources/cluster/cluster_identity.ts";
import {
  type ClusterSources,
  decideSources,
  formatSources,
  sourcesOf,
} from "../../resources/cluster/image_sources.ts";
import { ANNOTATION_IMAGE_SOURCES } from "../../resources/labels.ts";
import { FeaturesConfig } from "../../resources/system/server.ts";
import { parseConfig } from "../config/parse_config.ts";
import { imageSourceAnnotations } from "./image_sources.ts";
import { seedState } from "./seed.ts";

const BASE = `machineApiAdvertisedUrl: grpc://batuta.example.org:8090
wireguard: { advertisedEndpoint: "batuta.example.org:50180" }
state: { kind: memory }
`;

function annotated(annotations: Record<string, string> = {}) {
  return { metadata: { annotations } };
}

function holding(sources: ClusterSources) {
  return annotated({ [ANNOTATION_IMAGE_SOURCES]: formatSources(sources) });
}

/** The sources of a cluster on a server with these settings; a new cluster without `version`. */
function decide(
  settings: string,
  version?: ReturnType<typeof annotated>,
  cluster = annotated(),
): ClusterSources {
  const config = parseConfig(BASE + settings);
  const features = annotated(
    imageSourceAnnotations(config, Number(config.imageFactory.sendCredentials)),
  );
  const sources = decideSources(cluster, version, features);
  ok(sources);
  return sources;
}

Deno.test("a new cluster gets the distribution's sources, and each can be overridden", () => {
  strictEqual(decide("distribution: talos").factory, "https://factory.talos.dev");
  strictEqual(decide("distribution: alt").discoveryEndpoint, "https://discovery.altlinux.space/");
  deepStrictEqual(
    decide(`distribution: alt
kubernetesRegistry: ""
publicDiscoveryEndpoint: https://d.example
imageFactory: { baseUrl: "https://f.example", installerImage: "" }`),
    {
      distribution: "alt",
      factory: "https://f.example",
      installerImage: "",
      kubernetesRegistry: "",
      discoveryEndpoint: "https://d.example",
      credentialsRevision: 0,
      loadsBridge: true,
    },
  );
});

Deno.test("no upgrade of the server gives a cluster of ALT Orchestra the module bridge", () => {
  const { loadsBridge: _, ...older } = decide("distribution: alt");
  deepStrictEqual(decide("distribution: alt", holding(older)), older);
  deepStrictEqual(decide("distribution: alt", holding(older), holding(older)), older);
  strictEqual(decide("distribution: talos").loadsBridge, undefined);
});

Deno.test("an existing cluster keeps its sources when the server gets a distribution", () => {
  const before = decide("");
  strictEqual(before.factory, "https://factory.altlinux.space");
  const credentials = "imageFactory: { username: a, password: b, sendCredentials: true }";
  for (const settings of ["distribution: talos", `distribution: alt\n${credentials}`]) {
    deepStrictEqual(decide(settings, holding(before)), before);
    // The cluster is from a release that pinned nothing.
    deepStrictEqual(decide(settings, annotated()), before);
  }
  const alt = decide("distribution: alt");
  deepStrictEqual(decide("imageFactory: { baseUrl: https://f.example }", holding(alt)), alt);
});

Deno.test("without a distribution, only the factory and the installer follow the server", () => {
  const before = decide("");
  const settings = `kubernetesRegistry: r.example
imageFactory: { baseUrl: "https://f.example", installerImage: "a:{{.Version}}" }`;
  deepStrictEqual(decide(settings, holding(before)), {
    ...before,
    factory: "https://f.example",
    installerImage: "a:{{.Version}}",
  });
});

Deno.test("a request moves a cluster once, and not again after the next change of the server", () => {
  const talos = decide("distribution: talos");
  const { loadsBridge: _, ...alt } = decide("distribution: alt");
  const moved = decide("distribution: alt", holding(talos), holding(alt));
  deepStrictEqual(moved, { ...alt, formerFactory: talos.factory, loadsBridge: true });
  for (
    const settings of ["distribution: alt", "distribution: alt\nkubernetesRegistry: r.example"]
  ) {
    deepStrictEqual(decide(settings, holding(moved), holding(alt)), moved);
  }
});

Deno.test("an imported cluster starts from upstream's Kubernetes images and discovery service", () => {
  const cluster = annotated({ "omni.sidero.dev/cluster-import-is-in-progress": "" });
  const { kubernetesRegistry, discoveryEndpoint } = decide("distribution: alt", undefined, cluster);
  deepStrictEqual([kubernetesRegistry, discoveryEndpoint], ["", ""]);
});

async function openServer() {
  const state = await openState({ store: openMemoryStore() });
  const start = async (settings: string) => {
    await seedState(state, parseConfig(BASE + settings), { random: secureRandom, version: "0" });
    return listResources(state, FeaturesConfig)[0];
  };
  return { state, start, [Symbol.asyncDispose]: () => state.close() };
}

Deno.test("a cluster keeps its factory credentials, and their factory, until it is moved", async () => {
  await using server = await openServer();
  const start = (keys: string) => server.start(`imageFactory: { sendCredentials: true, ${keys} }`);
  const pinned = sourcesOf(await start("username: a, password: b"));
  ok(pinned);
  const revisions = [];
  for (
    const keys of [
      "username: a, password: b",
      "username: a, password: 'c:%'",
      "username: d, password: e, baseUrl: 'https://f.example'",
    ]
  ) {
    const features = await start(keys);
    deepStrictEqual(decideSources(annotated(), holding(pinned), features), pinned);
    revisions.push(sourcesOf(features)?.credentialsRevision);
  }
  deepStrictEqual(revisions, [1, 2, 3]);
  deepStrictEqual(decideSources(annotated(), holding(pinned), await server.start("")), pinned);
});

Deno.test("replacing baseUrl with a distribution during an upgrade moves no cluster", async () => {
  await using server = await openServer();
  const spec = { imageFactoryBaseUrl: "https://factory.talos.dev" };
  await putResource(server.state, FeaturesConfig, { id: "features-config", spec });
  await putResource(server.state, ClusterConfigVersion, { id: "prod", spec: { version: "v1.12" } });
  await rejects(server.start("distribution: talos"), /"prod".* set to https:..factory.talos.dev,/);
  await server.start(
    "distribution: talos\nimageFactory: { baseUrl: 'https://factory.talos.dev/' }",
  );
});
