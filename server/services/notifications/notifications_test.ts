// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepEqual, equal, match, ok } from "node:assert/strict";
import { MINUTE, TestSite } from "./testing.ts";
import { CodedError } from "../../../lib/base/errors.ts";
import { seededRandom } from "../../../lib/base/testing_random.ts";
import { seeds } from "../../../lib/base/testing_seed.ts";
import type { StateCore } from "../../../lib/cosi/state/core.ts";
import { peekResource, removeResource } from "../../../lib/cosi/typed.ts";
import { EtcdBackupStatusSpec_Status as Backup } from "../../../proto/gen/omni/specs_pb.ts";
import { EtcdBackupStatus } from "../../../resources/backup/etcd_backups.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { Link } from "../../../resources/link/link.ts";
import {
  NotificationAlert,
  NotificationMessage,
  NotificationSilence,
  NotificationSilenceStatus,
  NotificationTarget,
} from "../../../resources/notifications/notifications.ts";
import { GitSourceStatus } from "../../../resources/git_sources/git_source_status.ts";
import { alertOf } from "../../../controllers/fleet/notifications/findings.ts";
import { MAX_MESSAGES, Outbox } from "../../../controllers/fleet/notifications/outbox.ts";
import { putCredential } from "../../changes/credentials.ts";

const LOST = "cluster a: a machine is lost";

function setBackup(site: TestSite, cluster: string, isFailing: boolean): Promise<void> {
  return site.put(EtcdBackupStatus, cluster, { status: isFailing ? Backup.Error : Backup.Ok });
}

function refuse(details = {}): never {
  throw new CodedError("unavailable", "HTTP 503", { details });
}

Deno.test("without a target, nothing scans the state, and nothing stays stored", async () => {
  await using site = new TestSite();
  await site.machine("m", { connected: false });
  await site.pass(0);
  const engineWatches = site.state.watchCount();
  site.onAttempt = () => refuse();
  await site.add();
  await site.pass(3 * MINUTE);
  equal(site.status?.queued, 1);
  await removeResource(site.state, NotificationTarget, "ops");
  await site.pass(MINUTE);
  equal(site.state.watchCount(), engineWatches);
  deepEqual(
    [NotificationMessage, NotificationAlert].flatMap((type) => site.state.snapshot(type)),
    [],
  );
});

Deno.test("a site with 200 lost machines is one message, and so is its return", async () => {
  await using site = new TestSite();
  await site.add();
  const setSite = async (isUp: boolean): Promise<void> => {
    for (let index = 0; index < 200; index++) {
      const cluster = ["a", "b", "c", ""][index % 4] ?? "";
      await site.machine(`${index}`, { cluster, connected: isUp });
      if (index % 40 === 39) await site.pass(10_000);
    }
    for (const id of ["a", "b", "c"]) await site.cluster(id, { ready: isUp, hasApi: isUp });
  };
  await setSite(true);
  await setSite(false);
  deepEqual(await site.titlesAfter(30 * MINUTE), [
    "[critical] 200 machines are lost (and 6 more events)",
  ]);
  await setSite(true);
  deepEqual(await site.titlesAfter(10 * MINUTE), [
    "[resolved] 3 Kubernetes APIs are unavailable (and 7 more events)",
  ]);
});

Deno.test("a flapping machine starts no problem, and does not resolve one", async () => {
  await using site = new TestSite();
  await site.add();
  const flap = async (): Promise<void> => {
    for (let count = 0; count < 10; count++) {
      await site.machine("m", { connected: count % 2 === 0 });
      deepEqual(await site.titlesAfter(90_000), []);
    }
  };
  await flap();
  deepEqual(await site.titlesAfter(MINUTE), [`[warning] ${LOST}`]);
  await flap();
  await site.machine("n", { connected: false });
  deepEqual(await site.titlesAfter(3 * MINUTE), ["[warning] cluster a: 2 machines are lost"]);
  await site.machine("n");
  deepEqual(await site.titlesAfter(3 * MINUTE), [`[warning] ${LOST}`]);
  await site.machine("m");
  deepEqual(await site.titlesAfter(3 * MINUTE), [`[resolved] ${LOST}`]);
  equal(new Set(site.received.map(({ message }) => message.alerts[0]?.startsMs)).size, 1);
});

Deno.test("a server restart neither starts, repeats nor resolves a problem", async () => {
  await using site = new TestSite();
  await site.put(Link, "m", {});
  await site.cluster("b");
  await site.machine("m", { connected: false });
  await setBackup(site, "b", true);
  await site.add("ops", { delaySeconds: 60 });
  equal((await site.titlesAfter(2 * MINUTE)).length, 1);
  await site.setReconnecting(true);
  await site.restart();
  await site.machine("n", { cluster: "b", connected: false });
  await site.cluster("b", { ready: false, hasApi: false });
  await setBackup(site, "b", false);
  await site.pass(15 * MINUTE);
  await site.setReconnecting(false);
  await site.pass(MINUTE / 2);
  await site.machine("n", { cluster: "b" });
  await site.cluster("b");
  await setBackup(site, "b", true);
  deepEqual(await site.titlesAfter(20 * MINUTE), []);
  await site.restart();
  await site.machine("m");
  deepEqual(await site.titlesAfter(7 * MINUTE), [`[resolved] ${LOST}`]);
});

Deno.test("a slow resync after a restart resolves no problem, and delays no new one", async () => {
  await using site = new TestSite();
  await site.cluster("b");
  await setBackup(site, "b", true);
  await site.put(Link, "m", {});
  await site.machine("m");
  await site.add("ops", { delaySeconds: 60 });
  equal((await site.titlesAfter(2 * MINUTE)).length, 1);
  site.isResynced = false;
  await site.restart();
  await setBackup(site, "b", false);
  deepEqual(await site.titlesAfter(10 * MINUTE), []);
  await site.machine("m", { connected: false });
  match((await site.titlesAfter(5 * MINUTE)).join(), new RegExp(`^\\[\\w+] ${LOST}$`));
  site.isResynced = true;
  deepEqual(await site.titlesAfter(MINUTE), []);
  match((await site.titlesAfter(3 * MINUTE)).join(), /^\[resolved].*backup/i);
});

Deno.test("targets receive events by cluster label and severity", async () => {
  await using site = new TestSite();
  await site.add("prod", { selector: "env=prod" });
  await site.add("others", { selector: "env!=prod" });
  await site.add("pager", { severity: "Critical" });
  const labels = { env: "prod", "omni.sidero.dev/x": "" };
  await site.cluster("a", { labels, ready: false, hasApi: false });
  await site.machine("m", { cluster: "", connected: false });
  deepEqual((await site.titlesAfter(3 * MINUTE)).sort(), [
    "others: [warning] a machine is lost",
    "pager: [critical] cluster a: the Kubernetes API is unavailable",
    "prod: [critical] cluster a: the Kubernetes API is unavailable (and 1 more event)",
  ]);
  deepEqual(site.received.find(({ target }) => target === "prod")?.message.alerts[0]?.labels, {
    env: "prod",
  });
  // A problem that moves to another target is resolved for both when it ends.
  await site.cluster("a", { labels: { env: "dev" }, ready: false, hasApi: false });
  deepEqual(await site.titlesAfter(5 * MINUTE), [
    "others: [critical] cluster a: the Kubernetes API is unavailable (and 1 more event)",
  ]);
  await site.cluster("a", { labels: { env: "dev" } });
  const resolved = (await site.titlesAfter(3 * MINUTE)).map((title) => title.split(" cluster")[0]);
  deepEqual(resolved.sort(), ["others: [resolved]", "pager: [resolved]", "prod: [resolved]"]);
});

Deno.test("an event for another target neither repeats a message nor hides a resolution", async () => {
  await using site = new TestSite();
  await site.add("ops", { selector: "env=prod" });
  for (const env of ["prod", "dev"]) {
    await site.cluster(env, { labels: { env } });
    await site.pass(10_000);
    await site.machine(env, { cluster: env });
    await site.put(Link, env, {});
    const inventory = [{ type: Cluster.type, id: env }];
    await site.put(GitSourceStatus, env, { code: "GitAccessDenied", inventory });
    deepEqual(
      await site.titlesAfter(5 * MINUTE),
      env === "prod" ? ["[info] a machine joined", "[warning] action is required"] : [],
    );
  }
  await removeResource(site.state, GitSourceStatus, "prod");
  // The machine joined long ago, and only now matches the selector.
  await site.machine("dev", { cluster: "prod" });
  deepEqual(await site.titlesAfter(3 * MINUTE), ["[resolved] action is required"]);
});

Deno.test("a problem that ends shortly before the fleet is observed or a silence ends is not reported", async () => {
  await using site = new TestSite();
  await site.add("ops", { delaySeconds: 180 });
  const silence = () => site.put(NotificationSilence, "s", { duration: "5m" });
  await site.setReconnecting(true);
  for (const mute of [() => site.restart(), silence]) {
    await mute();
    await site.machine("m", { connected: false });
    await site.pass(4.5 * MINUTE);
    await site.setReconnecting(false);
    await site.machine("m");
    deepEqual(await site.titlesAfter(10 * MINUTE), []);
  }
});

Deno.test("a silence postpones a problem, hides an occurrence, and resolves nothing", async () => {
  await using site = new TestSite();
  await site.add();
  await site.cluster("a");
  await site.cluster("b");
  const silence = (silence: object) =>
    site.put(NotificationSilence, crypto.randomUUID(), { ...silence, duration: "10m" });
  await silence({ cluster: "a", events: ["machine-lost"] });
  await silence({ target: "ops", events: ["MachineJoined"] });
  await site.machine("m", { connected: false });
  await setBackup(site, "b", true);
  await site.pass(10_000);
  await site.put(Link, "new", {});
  deepEqual(await site.titlesAfter(9 * MINUTE), ["[warning] cluster b: an etcd backup failed"]);
  await silence({ cluster: "b" });
  deepEqual(await site.titlesAfter(20 * MINUTE), [`[warning] ${LOST}`]);
});

Deno.test("a silenced machine neither changes an alert nor keeps it open", async () => {
  await using site = new TestSite();
  await site.add();
  const machine = "00000000-0000-4000-8000-000000000001";
  for (const id of [machine, "m", "n"]) await site.machine(id, { connected: false });
  deepEqual(await site.titlesAfter(3 * MINUTE), ["[warning] cluster a: 3 machines are lost"]);
  await site.put(NotificationSilence, "s", { machine, duration: "1h" });
  deepEqual(await site.titlesAfter(3 * MINUTE), []);
  await site.machine("n");
  deepEqual(await site.titlesAfter(3 * MINUTE), [`[warning] ${LOST}`]);
  await site.machine("m");
  deepEqual(await site.titlesAfter(3 * MINUTE), [`[resolved] ${LOST}`]);
});

Deno.test("only a message that the target rejects while it accepts others is dropped", async () => {
  await using site = new TestSite();
  await site.add("ops", { delaySeconds: 10 });
  site.onAttempt = () => refuse({ isRejected: true });
  for (const cluster of ["a", "b", "c"]) {
    await site.cluster(cluster);
    await setBackup(site, cluster, true);
    await site.pass(5 * MINUTE);
  }
  deepEqual([site.status?.queued, site.status?.error, site.status?.dropped], [3, "HTTP 503", 0]);
  site.onAttempt = ({ alerts }) => alerts[0]?.cluster === "a" && refuse({ isRejected: true });
  deepEqual(await site.titlesAfter(6 * MINUTE), [
    "[warning] cluster b: an etcd backup failed",
    "[warning] cluster c: an etcd backup failed",
  ]);
  deepEqual([site.status?.queued, site.status?.failures, site.status?.dropped], [0, 0, 1]);
});

Deno.test("a full outbox takes no message, and a lasting problem is reported afterwards", async () => {
  await using site = new TestSite();
  site.onAttempt = () => refuse();
  await site.add();
  const outbox = new Outbox(site.state, "ops");
  const finding = { event: "UpgradeFinished", cluster: "", id: "", name: "", message: "" } as const;
  const alert = alertOf([finding], { labelsOf: () => ({}) }, 0);
  await site.pass(0);
  for (let count = 0; count <= MAX_MESSAGES; count++) await outbox.add([alert], 0);
  await site.machine("m", { connected: false });
  await site.pass(5 * MINUTE);
  deepEqual([outbox.size, outbox.isFull], [MAX_MESSAGES, true]);
  site.onAttempt = () => {};
  deepEqual((await site.titlesAfter(6 * MINUTE)).slice(MAX_MESSAGES), [`[warning] ${LOST}`]);
});

Deno.test("firing alerts are repeated to Alertmanager until they are resolved", async () => {
  await using site = new TestSite();
  await site.add("ops", { type: "alertmanager" });
  await site.machine("m", { connected: false });
  const titles = await site.titlesAfter(10 * MINUTE);
  ok(titles.length >= 8);
  deepEqual(new Set(titles), new Set([`[warning] ${LOST}`]));
  await site.machine("m");
  equal((await site.titlesAfter(10 * MINUTE)).at(-1), `[resolved] ${LOST}`);
  deepEqual(await site.titlesAfter(10 * MINUTE), []);
});

Deno.test("messages wait for a missing secret, which is never sent to another host", async () => {
  await using site = new TestSite();
  const spec = { type: "slack", url: "http://127.0.0.1:1", urlSecret: "hook" };
  await site.put(NotificationTarget, "ops", spec);
  await site.machine("m", { connected: false });
  await putCredential(site.state, { url: "http://127.0.0.1:2" }, "hook", "http://127.0.0.1:2/ops");
  deepEqual(await site.titlesAfter(5 * MINUTE), []);
  match(site.status?.error ?? "", /secret set http:\/\/127.0.0.1:1 hook/);
  await putCredential(site.state, spec, "hook", "http://127.0.0.1:2/ops");
  deepEqual(await site.titlesAfter(MINUTE), []);
  equal(site.status?.error, 'the secret "hook" must be a URL on http://127.0.0.1:1');
  await putCredential(site.state, spec, "hook", `${spec.url}/ops\r\n`);
  deepEqual(await site.titlesAfter(0), [`[warning] ${LOST}`]);
});

Deno.test("a silence that has ended does not start again when it is written again", async () => {
  await using site = new TestSite();
  const states = [];
  for (const comment of ["a", "b"]) {
    await site.put(NotificationSilence, "rack", { duration: "5m", comment });
    await site.pass(3 * MINUTE);
    states.push(peekResource(site.state, NotificationSilenceStatus, "rack")?.spec.active);
  }
  deepEqual(states, [true, false]);
});

/** A state whose process dies at a write: that write and all later writes fail. */
function dyingAfter(state: StateCore, writes: number): StateCore {
  return new Proxy(state, {
    get: (_, name: keyof StateCore) => (...args: unknown[]) =>
      ["create", "update", "teardown", "destroy"].includes(name) && writes-- <= 0
        ? Promise.reject(new CodedError("unavailable", "killed"))
        : (state[name] as (...args: unknown[]) => unknown).apply(state, args),
  });
}

for (const seed of seeds(3)) {
  Deno.test(`kills and outages neither lose nor repeat a change (seed ${seed})`, async () => {
    const random = seededRandom(seed);
    await using site = new TestSite();
    const changes = new Map(["a", "b", "c"].map((id) => [id, [] as string[]]));
    for (const id of changes.keys()) await site.cluster(id);
    await site.add("ops", { delaySeconds: 10 });
    for (let round = 0; round < 12; round++) {
      for (const [id, history] of changes) {
        if (random() < 0.4) continue;
        history.push(history.length % 2 === 0 ? "firing" : "resolved");
        await setBackup(site, id, history.at(-1) === "firing");
      }
      site.onAttempt = random() < 0.5 ? () => refuse() : () => {};
      await site.restart(dyingAfter(site.state, Math.floor(random() * 8)));
      await site.pass(6 * MINUTE);
      await site.restart();
      await site.pass(6 * MINUTE);
    }
    site.onAttempt = () => {};
    await site.pass(6 * MINUTE);
    // A message whose deletion was lost arrives again with the same ID.
    const alerts = [...new Map(site.received.map(({ message }) => [message.id, message])).values()]
      .flatMap(({ alerts }) => alerts);
    for (const [id, history] of changes) {
      deepEqual(
        alerts.filter(({ cluster }) => cluster === id).map(({ status }) => status),
        history,
      );
    }
  });
}
