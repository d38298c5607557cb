// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier quick

/** Everything that expires or has a validity period, under a clock that is two years off. @module */

import { deepStrictEqual, ok, strictEqual } from "node:assert/strict";
import { X509Certificate } from "node:crypto";
import { create } from "@bufbuild/protobuf";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import { enrol } from "../../access/accounts/testing.ts";
import { AuditLog } from "../../access/audit/log.ts";
import { type Clock, systemClock } from "../../lib/base/clock.ts";
import { CONFIRM_MS } from "../../lib/base/guarded_clock.ts";
import { silentLogger } from "../../lib/base/log.ts";
import { createWrongClock, type WrongClock } from "../../lib/base/testing_wrong_clock.ts";
import { clusterSecretsController } from "../../controllers/clusters/cluster_secrets.ts";
import { talosConfigController } from "../../controllers/clusters/talos_config.ts";
import { CLUSTER_HOLDS } from "../../controllers/shared/holds.ts";
import { defineController } from "../../lib/cosi/controller.ts";
import { outside } from "../../lib/cosi/inputs.ts";
import { createState } from "../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../lib/cosi/store/memory.ts";
import { startHarness } from "../../lib/cosi/testing.ts";
import { listResources, putResource } from "../../lib/cosi/typed.ts";
import { openMachineStore } from "../../link/logs/machine_store.ts";
import { PastChangeSchema } from "../../proto/gen/batuta/history_pb.ts";
import { PublicKey } from "../../resources/auth/accounts.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterConfigVersion, ClusterUUID } from "../../resources/cluster/cluster_identity.ts";
import { KubernetesToken } from "../../resources/kubernetes/session.ts";
import { Link } from "../../resources/link/link.ts";
import { MachineReadmission } from "../../resources/link/admission.ts";
import { ClusterMaintenance } from "../../resources/maintenance/cluster_maintenance.ts";
import { findHold } from "../../resources/maintenance/hold.ts";
import { TalosConfig } from "../../resources/talos/talos_session.ts";
import { parseConfig } from "../../server/config/parse_config.ts";
import { ChangeHistory } from "../../server/changes/history/change_history.ts";
import { garbageCollector } from "../../server/join/garbage_collection.ts";
import { createJoinRefusals } from "../../server/join/refusals.ts";
import { startServer } from "../../server/serve.ts";
import { pemFromBase64 } from "../../talos/config/secrets/pem.ts";
import { Tokens } from "../../access/issuer/tokens.ts";
import { ANONYMOUS } from "../../access/permissions/principal.ts";

const DAY_MS = 86_400_000;
const ERROR_MS = 730 * DAY_MS;

/** Records that are kept for a day. */
interface Retained extends Disposable {
  add(): Promise<unknown>;
  /** Deletes what has expired, and counts the rest. */
  expire(): Promise<number>;
}

const RETAINED: Readonly<Record<string, (clock: WrongClock) => Retained>> = {
  "the audit log": (clock) => {
    const limits = { retentionMs: DAY_MS, maximumBytes: 1 << 20, count: () => {} };
    const log = new AuditLog({ path: ":memory:", clock, log: silentLogger, ...limits });
    const event = { type: "create", principal: undefined, address: "", userAgent: "" } as const;
    return {
      add: () => Promise.resolve(log.write({ ...event, timeMs: clock.nowMs() })),
      expire: () => log.maintain().then(() => log.file.read(0, 100).length),
      [Symbol.dispose]: () => log.close(),
    };
  },
  "the change history": (clock) => {
    const book = new ChangeHistory(createState({ store: openMemoryStore() }, []), clock, DAY_MS);
    return {
      add: () => Promise.resolve(book.add(create(PastChangeSchema))).then(() => book.save()),
      expire: () => book.save().then(() => book.list().length),
      [Symbol.dispose]() {},
    };
  },
  "the machine store": (clock) => {
    const limits = { retentionMs: DAY_MS, bytesPerMachine: 1e6, bytesInTotal: 1e6 };
    const store = openMachineStore({ path: ":memory:", clock, onRemoved() {}, ...limits });
    return {
      add: () => store.putEvent("m", crypto.randomUUID(), "type", Uint8Array.of(1)),
      expire: () => store.expire().then(() => store.readEvents("m", 100).length),
      [Symbol.dispose]: () => store.close(),
    };
  },
};

for (const [name, open] of Object.entries(RETAINED)) {
  for (const errorMs of [ERROR_MS, -ERROR_MS]) {
    Deno.test(`${name} loses nothing to a clock that is ${errorMs > 0 ? "ahead" : "behind"}`, async () => {
      const clock = createWrongClock();
      using records = open(clock);
      if (errorMs > 0) await records.add();
      clock.setError(errorMs);
      if (errorMs < 0) await records.add();
      clock.pass(60_000);
      strictEqual(await records.expire(), 1);
      clock.setError(0);
      clock.pass(2 * CONFIRM_MS);
      strictEqual(await records.expire(), 1);
      clock.pass(DAY_MS);
      strictEqual(await records.expire(), 0);
    });
  }
}

Deno.test("Kubernetes tokens, Links and readmissions outlast a clock that is ahead", async () => {
  const state = createState({ store: openMemoryStore() }, []);
  const clock = createWrongClock();
  await putResource(state, ClusterUUID, { id: "one", spec: { uuid: "u" } });
  await putResource(state, Link, { id: "m", spec: { nodePublicKey: "k" } });
  await putResource(state, MachineReadmission, { id: "m", spec: {} });
  const tokens = new Tokens({ state, clock, issuerUrl: "", findPrincipal: () => ANONYMOUS });
  await tokens.issue({ principal: ANONYMOUS, cluster: "one" });
  const leftAfter = async (rounds: number): Promise<number[]> => {
    await tokens.prune();
    const collector = garbageCollector({
      state,
      monitor: { silentMs: () => ERROR_MS },
      refusals: createJoinRefusals(state, clock),
      clock,
      log: silentLogger,
      forgetAfterMs: 0,
    });
    while (rounds-- > 0) {
      clock.pass(await collector.reconcile("all", new AbortController().signal, () => {}) ?? 0);
    }
    return [KubernetesToken, Link, MachineReadmission].map((type) =>
      state.snapshot(type).filter(({ metadata }) => metadata.phase === "running").length
    );
  };
  clock.setError(ERROR_MS);
  deepStrictEqual(await leftAfter(2), [1, 1, 1]);
  clock.pass(CONFIRM_MS);
  deepStrictEqual(await leftAfter(62), [0, 0, 0]);
});

function isValidNow(pem: string): boolean {
  const { validFrom, validTo } = new X509Certificate(pem);
  return Date.parse(validFrom) <= Date.now() && Date.now() < Date.parse(validTo);
}

Deno.test("a server that starts with its clock ahead keeps keys and makes a valid CA", async () => {
  await using cleanup = new AsyncDisposableStack();
  const directory = await Deno.makeTempDir();
  cleanup.defer(() => Deno.remove(directory, { recursive: true }));
  Deno.env.set("WRONG_CLOCK_KEY", crypto.getRandomValues(new Uint8Array(32)).toBase64());
  const config = parseConfig(JSON.stringify({
    machineApiAdvertisedUrl: "grpc://127.0.0.1:1",
    kubernetesReleases: { discover: false },
    api: { bindAddress: "127.0.0.1:0" },
    auth: { enabled: true },
    kubernetesProxy: { bindAddress: "127.0.0.1:0" },
    siderolink: { bindAddress: "127.0.0.1:0", allowLocalAdvertised: true },
    wireguard: { enabled: false, advertisedEndpoint: "127.0.0.1:1" },
    state: { sqlite: { path: `${directory}/state.sqlite` }, key: { env: "WRONG_CLOCK_KEY" } },
    machineStore: { path: `${directory}/machines.sqlite` },
    imageFactory: { baseUrl: "http://127.0.0.1:1", pxeBaseUrl: "http://127.0.0.1:1" },
    compression: { download: false },
  }));
  for (const isFirst of [true, false]) {
    const clock = createWrongClock(ERROR_MS);
    const server = await startServer(config, { log: silentLogger, clock });
    try {
      ok(isValidNow(server.caPem ?? ""));
      if (isFirst) await enrol(server.state, "a@example.com", "Reader");
      strictEqual(listResources(server.state, PublicKey).length, 1);
    } finally {
      await server.close();
    }
  }
});

Deno.test("the certificates of a cluster are valid after the clock is corrected", async () => {
  const start = (clock: Clock) => [
    clusterSecretsController({ clock }),
    talosConfigController({ clock }),
  ];
  await using harness = startHarness(...start(createWrongClock(ERROR_MS)));
  await harness.create(ClusterConfigVersion, "one", { version: "v1.6" });
  await harness.create(Cluster, "one", {});
  const untilValid = (isExpected: boolean) =>
    harness.eventually(TalosConfig, "one", ({ spec }) => {
      ok(isValidNow(pemFromBase64(spec.ca)));
      strictEqual(isValidNow(pemFromBase64(spec.crt)), isExpected);
    });
  await untilValid(true);
  // An earlier release, or a clock that was wrong for hours, left a certificate that is not yet
  // valid.
  await harness.restart(...start({ ...systemClock, nowMs: () => Date.now() + 2 * ERROR_MS }));
  await untilValid(false);
  await harness.restart(...start(createWrongClock(0)));
  await untilValid(true);
});

Deno.test("a controller's pause outlasts a jump of the clock until the time is confirmed", async () => {
  const clock = createWrongClock();
  const reporter = defineController({
    name: "test.HoldController",
    primary: Cluster,
    inputs: { holds: CLUSTER_HOLDS, nowMs: outside(() => clock.nowMs()) },
    output: ClusterConfigVersion,
    plan: (_cluster, { holds, nowMs }) => {
      const hold = findHold(holds, "start", { nowMs });
      return { kind: "write", spec: { version: `${hold?.kind ?? "open"} at ${nowMs}` } };
    },
  });
  await using harness = startHarness(reporter, { clock });
  const pause = { until: timestampFromMs(clock.nowMs() + DAY_MS) };
  await harness.create(ClusterMaintenance, "one", { pause });
  clock.setError(ERROR_MS);
  await harness.create(Cluster, "one", {});
  const until = (kind: string) =>
    harness.eventually(ClusterConfigVersion, "one", ({ spec }) => {
      strictEqual(spec.version, `${kind} at ${clock.nowMs()}`);
    });
  await until("pause");
  clock.pass(CONFIRM_MS);
  await harness.restart(reporter);
  await until("open");
});
