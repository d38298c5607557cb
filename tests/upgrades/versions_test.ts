// SPDX-License-Identifier: AGPL-3.0-or-later

// Versions that come from the image factory.

import { deepStrictEqual, match } from "node:assert/strict";
import { systemClock } from "../../lib/base/clock.ts";
import { silentLogger } from "../../lib/base/log.ts";
import { openState } from "../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../lib/cosi/store/memory.ts";
import { listResources, putResource, removeResource } from "../../lib/cosi/typed.ts";
import { startImageFactory } from "../../lab/images/image_factory.ts";
import { KubernetesVersion } from "../../resources/kubernetes/upgrade.ts";
import { Quirks } from "../../resources/media/media.ts";
import { OfferedTalosVersion } from "../../resources/talos/talos_version.ts";
import { connectImageFactory } from "../../server/api/schematics.ts";
import { parseConfig } from "../../server/config/parse_config.ts";
import { followFactoryVersions, seedTalosVersions } from "../../server/seed/versions.ts";
import { within } from "../support/server_process.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { checkTalosSupport } from "../../server/view/doctor/talos_support.ts";
import { TalosRelease } from "../../resources/talos/talos_release.ts";
import { defaultTalosVersion } from "../../resources/talos/default_versions.ts";

Deno.test("the factory's releases are offered with the configured ones, even while it is unreachable", async () => {
  await using cleanup = new AsyncDisposableStack();
  const { url } = cleanup.use(await startImageFactory());
  const state = await openState({ store: openMemoryStore(), clock: systemClock });
  cleanup.defer(() => state.close());
  const configWith = (kubernetesVersions: string[]) =>
    parseConfig(JSON.stringify({
      machineApiAdvertisedUrl: "grpc://127.0.0.1:1",
      kubernetesReleases: { discover: false },
      siderolink: { allowLocalAdvertised: true },
      wireguard: { enabled: false, advertisedEndpoint: "127.0.0.1:1" },
      state: { kind: "memory" },
      imageFactory: { baseUrl: url, pxeBaseUrl: url, kubernetesVersions },
      talosVersions: [{ version: "11.0", talos: "1.12.10", kubernetes: ["1.34.1"] }],
    }));
  const offered = () =>
    listResources(state, OfferedTalosVersion).map(({ spec }) =>
      `${spec.version} runs ${spec.compatibleKubernetesVersions}, then ${spec.upgradableTalosVersions}`
    );
  const config = configWith(["1.31.0", "1.36.0"]);
  const stop = new AbortController();
  const following = followFactoryVersions(state, config, {
    factory: connectImageFactory({ baseUrl: url }),
    clock: systemClock,
    log: silentLogger,
    signal: stop.signal,
  });
  await within(60_000, "the factory is asked", () => offered().length > 1).finally(() =>
    stop.abort()
  );
  await following;
  const withQuirks = () => listResources(state, Quirks).map(({ metadata }) => metadata.id);
  deepStrictEqual(withQuirks(), ["1.12.11", "1.13.9", "1.14.0", "11.0"]);
  // Seed the versions as at startup, without contacting the factory.
  await seedTalosVersions(state, config);
  deepStrictEqual(offered(), [
    "1.12.11 runs 1.31.0, then 1.13.9,11.0",
    "1.13.9 runs 1.31.0,1.36.0, then 1.12.11,1.14.0,11.0",
    "1.14.0 runs 1.36.0, then 1.13.9",
    "11.0 runs 1.34.1, then 1.12.11,1.13.9",
  ]);
  await seedTalosVersions(state, configWith([]));
  deepStrictEqual(offered(), ["11.0 runs 1.34.1, then "]);
  deepStrictEqual(withQuirks(), ["11.0"]);
  deepStrictEqual(listResources(state, KubernetesVersion).map(({ spec }) => spec.version), [
    "1.34.1",
  ]);
});

Deno.test("the version list and the doctor name the releases that are newer than the server", async () => {
  await using cleanup = new AsyncDisposableStack();
  const state = await openState({ store: openMemoryStore(), clock: systemClock });
  cleanup.defer(() => state.close());
  const config = parseConfig(JSON.stringify({
    machineApiAdvertisedUrl: "grpc://batuta.example.org:1",
    kubernetesReleases: { discover: false },
    wireguard: { enabled: false, advertisedEndpoint: "batuta.example.org:1" },
    state: { kind: "memory" },
    imageFactory: { kubernetesVersions: ["1.36.0"] },
  }));
  const notices = () =>
    listResources(state, OfferedTalosVersion).map(({ spec }) => `${spec.version} ${spec.notice}`);
  await seedTalosVersions(state, config, ["1.14.0", "1.15.99", "1.99.0", "1.99.1-rc.1"]);
  // A start does not ask the factory.
  await seedTalosVersions(state, config);
  match(notices().join("\n"), /^1\.14\.0 \n1\.15\.99 Batuta may be too old .*factory's 1\.99\.0$/);
  await putResource(state, Cluster, { id: "a", spec: { talosVersion: "1.15.99" } });
  await putResource(state, Cluster, { id: "b", spec: { talosVersion: "1.14.0" } });
  deepStrictEqual(checkTalosSupport({ state }).map(({ cluster }) => cluster), ["", "a"]);
  await seedTalosVersions(state, config, ["1.14.0"]);
  deepStrictEqual(notices(), ["1.14.0 "]);
});

Deno.test("an opt-in offers only the next minor version, which does not become the default", async () => {
  await using cleanup = new AsyncDisposableStack();
  const state = await openState({ store: openMemoryStore(), clock: systemClock });
  cleanup.defer(() => state.close());
  const config = parseConfig(JSON.stringify({
    machineApiAdvertisedUrl: "grpc://batuta.example.org:1",
    kubernetesReleases: { discover: false },
    wireguard: { enabled: false, advertisedEndpoint: "batuta.example.org:1" },
    state: { kind: "memory" },
    imageFactory: { kubernetesVersions: ["1.36.0"] },
  }));
  const offers = () => listResources(state, OfferedTalosVersion);
  await seedTalosVersions(state, config, ["1.15.7", "1.16.0", "1.16.1-rc.1", "1.17.0"]);
  // The second round shows that a withdrawal does not forget the factory's releases.
  for (let round = 0; round < 2; round++) {
    deepStrictEqual(offers().map(({ spec }) => spec.version), ["1.15.7"]);
    match(offers()[0]?.spec.notice ?? "", /talos-release offer 1\.16/);
    await putResource(state, TalosRelease, { id: "1.16", spec: {} });
    await seedTalosVersions(state, config);
    deepStrictEqual(offers().map(({ spec }) => spec.version), ["1.15.7", "1.16.0"]);
    deepStrictEqual(defaultTalosVersion(offers(), []), "1.15.7");
    await removeResource(state, TalosRelease, "1.16");
    await seedTalosVersions(state, config);
  }
});
