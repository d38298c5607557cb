// SPDX-License-Identifier: AGPL-3.0-or-later

import { create, toBinary } from "@bufbuild/protobuf";
import { deepStrictEqual, strictEqual } from "node:assert/strict";
import { createHash } from "node:crypto";
import { openState, type StateCore } from "../../lib/cosi/state/core.ts";
import { RawResource } from "../../lib/cosi/state/raw_resource.ts";
import { openMemoryStore } from "../../lib/cosi/store/memory.ts";
import { MachineConfigSpecSchema } from "../../proto/gen/talos/config_pb.ts";
import { LABEL_CACHED_MACHINE } from "../../resources/labels.ts";
import { TalosConfigHash } from "../../resources/talos_cache/config.ts";
import { TalosHostnameStatus, TalosLinkStatus } from "../../resources/talos_cache/network.ts";
import { TalosVersion } from "../../resources/talos_cache/runtime.ts";
import type { CachedResource } from "../../talos/reflector.ts";
import { createCachedCopies } from "./copies.ts";
import { listResources, peekResource } from "../../lib/cosi/typed.ts";

const NETWORK = { namespace: "network", type: TalosHostnameStatus.type };

async function withState(work: (state: StateCore) => Promise<void>): Promise<void> {
  const state = await openState({ store: openMemoryStore() });
  try {
    await work(state);
  } finally {
    await state.close();
  }
}

function hostname(id: string, name: string): CachedResource {
  const { schema } = TalosHostnameStatus;
  return {
    ...NETWORK,
    id,
    protoSpec: toBinary(schema, create(schema, { hostname: name })),
    yamlSpec: `hostname: ${name}\n`,
  };
}

function askNobody(): Promise<never> {
  return Promise.reject(new Error("Nobody asks for the version"));
}

Deno.test("copies track created, changed and deleted resources, also across sessions", async () => {
  await withState(async (state) => {
    const copies = createCachedCopies(state);
    const names = () =>
      listResources(state, TalosHostnameStatus).map(({ metadata, spec }) => [
        metadata.id,
        spec.hostname,
      ]);
    await copies.apply("m1", [
      { kind: "snapshot", of: NETWORK, resources: [hostname("a", "x"), hostname("b", "y")] },
      { kind: "put", resource: hostname("b", "z") },
    ], askNobody);
    await copies.apply("m2", [{ kind: "put", resource: hostname("a", "other") }], askNobody);
    deepStrictEqual(names(), [["m1/a", "x"], ["m1/b", "z"], ["m2/a", "other"]]);
    const copy = peekResource(state, TalosHostnameStatus, "m1/a");
    deepStrictEqual(copy?.metadata.labels, { [LABEL_CACHED_MACHINE]: "m1" });

    await copies.apply("m1", [{ kind: "gone", of: NETWORK, id: "a" }], askNobody);
    await copies.apply("m1", [
      { kind: "snapshot", of: NETWORK, resources: [hostname("c", "new")] },
    ], askNobody);
    deepStrictEqual(names(), [["m1/c", "new"], ["m2/a", "other"]]);
    await copies.removeMachine("m1");
    deepStrictEqual(names(), [["m2/a", "other"]]);
  });
});

Deno.test("first copies of any size share memory and are each read back whole", async () => {
  await withState(async (state) => {
    const resources = Array.from(
      { length: 120 },
      (_, at) => hostname(`${1000 + at}`, "x".repeat(at * 12)),
    );
    await createCachedCopies(state).apply(
      "m",
      [{ kind: "snapshot", of: NETWORK, resources }],
      askNobody,
    );
    const stored = state.snapshot(TalosHostnameStatus);
    strictEqual(stored[0]?.message.buffer, stored[1]?.message.buffer);
    for (const [at, { protoSpec, yamlSpec, id }] of resources.entries()) {
      const copy = stored[at];
      for (
        const read of [
          copy,
          copy && RawResource.fromMessage(copy.message),
          copy && RawResource.fromWire(copy.wire),
        ]
      ) {
        deepStrictEqual([read?.metadata.id, read?.protoSpec, read?.yamlSpec], [
          `m/${id}`,
          protoSpec,
          yamlSpec,
        ]);
      }
    }
  });
});

Deno.test("an unchanged copy is not written again", async () => {
  await withState(async (state) => {
    const copies = createCachedCopies(state);
    const event = { kind: "put", resource: hostname("a", "x") } as const;
    await copies.apply("m1", [event], askNobody);
    await copies.apply("m1", [event], askNobody);
    strictEqual(peekResource(state, TalosHostnameStatus, "m1/a")?.metadata.version, 1);
  });
});

Deno.test("WireGuard keys are removed from both the protobuf and the YAML of a copy", async () => {
  await withState(async (state) => {
    const { schema } = TalosLinkStatus;
    const protoSpec = toBinary(
      schema,
      create(schema, {
        index: 7,
        wireguard: {
          privateKey: "PRIVATE",
          publicKey: "public",
          peers: [{ publicKey: "peer", presharedKey: "PRESHARED" }],
        },
      }),
    );
    const yamlSpec = "wireguard:\n  privateKey: PRIVATE\n";
    const { type } = TalosLinkStatus;
    await createCachedCopies(state).apply("m1", [{
      kind: "put",
      resource: { namespace: "network", type, id: "wg0", protoSpec, yamlSpec },
    }], askNobody);
    const raw = state.snapshot({ namespace: "talos-mirror", type })[0];
    const bytes = new TextDecoder().decode(raw?.protoSpec) + raw?.yamlSpec;
    strictEqual(/PRIVATE|PRESHARED/.test(bytes), false);
    const copy = peekResource(state, TalosLinkStatus, "m1/wg0");
    deepStrictEqual([copy?.spec.index, copy?.spec.wireguard?.publicKey], [7, "public"]);
  });
});

Deno.test("a machine without a Version resource is asked for its version", async () => {
  await withState(async (state) => {
    await createCachedCopies(state).apply(
      "m1",
      [{ kind: "absent", of: { namespace: "runtime", type: TalosVersion.type } }],
      () => Promise.resolve({ tag: "v1.9.5", arch: "amd64", platform: "metal" }),
    );
    strictEqual(peekResource(state, TalosVersion, "m1/version")?.spec.version, "v1.9.5");
  });
});

Deno.test("the copy of a configuration has only its hash", async () => {
  await withState(async (state) => {
    const [schema, yamlSpec] = [MachineConfigSpecSchema, "token: hunter2"];
    const spec = create(schema, { yamlMarshalled: new TextEncoder().encode(yamlSpec) });
    const ref = { namespace: "config", type: TalosConfigHash.type, id: "v1alpha1" };
    const resource = { ...ref, protoSpec: toBinary(schema, spec), yamlSpec };
    await createCachedCopies(state).apply("m", [{ kind: "put", resource }], askNobody);
    const [copy] = state.snapshot(TalosConfigHash);
    const sha256 = createHash("sha256").update(yamlSpec).digest("hex");
    deepStrictEqual([copy?.yamlSpec, copy?.decode(TalosConfigHash.schema).sha256], ["", sha256]);
  });
});
