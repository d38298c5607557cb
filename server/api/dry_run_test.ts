// SPDX-License-Identifier: AGPL-3.0-or-later

import { create, type MessageInitShape, toBinary } from "@bufbuild/protobuf";
import { deepStrictEqual, match, strictEqual } from "node:assert/strict";
import { systemClock } from "../../lib/base/clock.ts";
import { silentLogger } from "../../lib/base/log.ts";
import type { ResourceType } from "../../lib/cosi/resource.ts";
import { openState } from "../../lib/cosi/state/core.ts";
import { RawResource } from "../../lib/cosi/state/raw_resource.ts";
import { openMemoryStore } from "../../lib/cosi/store/memory.ts";
import { fakeResource } from "../../lib/cosi/testing.ts";
import { putResource } from "../../lib/cosi/typed.ts";
import { TrialService } from "../../proto/gen/batuta/trial_pb.ts";
import { CATALOGUE } from "../../resources/catalogue.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { MachineSet } from "../../resources/cluster/machine_set.ts";
import { OfferedTalosVersion } from "../../resources/talos/talos_version.ts";
import { createChannel, createClient } from "../../lib/rpc/client.ts";
import { createRpcServer } from "../../lib/rpc/server.ts";
import { dialTcp, listenTcp } from "../../lib/rpc/stream/tcp.ts";
import { createDecompressor } from "./compression/dictionary.ts";
import { createAuthorizer } from "./authorizer.ts";
import { createDryRunService } from "./dry_run.ts";

const VERSIONS = { talosVersion: "1.12.9", kubernetesVersion: "1.34.1" };
const WORKERS = { "omni.sidero.dev/cluster": "new", "omni.sidero.dev/role-worker": "" };

function wire<T extends ResourceType>(
  type: T,
  id: string,
  spec: MessageInitShape<T["schema"]>,
  labels: Readonly<Record<string, string>> = {},
): Uint8Array<ArrayBuffer> {
  const { metadata } = fakeResource(type, id, spec, { labels, version: 0 });
  const bytes = toBinary(type.schema, create(type.schema, spec));
  return new Uint8Array(new RawResource(metadata, bytes).wire);
}

Deno.test("TrialService validates writes like real ones, reports outcomes and writes nothing", async () => {
  const state = await openState({ store: openMemoryStore() });
  const kubernetes = { compatibleKubernetesVersions: ["1.34.1"] };
  await putResource(state, OfferedTalosVersion, {
    id: "1.12.9",
    spec: { version: "1.12.9", ...kubernetes },
  });
  await putResource(state, Cluster, { id: "old", spec: VERSIONS });
  const trial = createDryRunService({
    authorizer: createAuthorizer(CATALOGUE),
    state,
    types: CATALOGUE,
    decompressor: createDecompressor(),
    clock: systemClock,
  });
  const server = createRpcServer({ services: [trial], log: silentLogger });
  const listener = listenTcp({ hostname: "127.0.0.1", port: 0 });
  const serving = server.serve(listener);
  const channel = createChannel({
    dial: (signal) => dialTcp({ hostname: "127.0.0.1", port: listener.port, signal }),
    authority: "test",
  });
  const client = createClient(TrialService, channel);
  try {
    const good = await client.apply({
      resources: [
        wire(Cluster, "old", VERSIONS),
        wire(Cluster, "old", VERSIONS, { purpose: "test" }),
        wire(Cluster, "new", VERSIONS),
        // It refers to the cluster that comes earlier in the same request.
        wire(MachineSet, "new-workers", {}, WORKERS),
      ],
    });
    strictEqual(good.refusal, "");
    deepStrictEqual(good.outcomes, ["unchanged", "updated", "created", "created"]);
    strictEqual(state.peek({ namespace: "default", type: Cluster.type, id: "new" }), undefined);
    const bad = await client.apply({
      resources: [
        wire(Cluster, "new", VERSIONS),
        wire(MachineSet, "other-workers", {}, { ...WORKERS, "omni.sidero.dev/cluster": "other" }),
      ],
    });
    deepStrictEqual(bad.outcomes, ["created"]);
    match(bad.refusal, /must name a cluster that exists/);
    const hidden = CATALOGUE.find(({ access }) => access === "hidden");
    const refused = await client.apply({ resources: hidden ? [wire(hidden, "x", {})] : [] });
    match(refused.refusal, /not available over the API/);
  } finally {
    channel.close();
    server.close();
    listener.close();
    await serving;
    await state.close();
  }
});
