// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, ok, rejects, strictEqual } from "node:assert/strict";
import type { Signer } from "../../access/signature/signer.ts";
import { codeOf } from "../../lib/base/errors.ts";
import { progressFrames } from "../../cli/ctl/answers.ts";
import { explain } from "../../cli/ctl/explain/explain.ts";
import { firstFrame } from "../../cli/ctl/live_view.ts";
import { waitFor } from "../../cli/ctl/wait.ts";
import { refOf } from "../../lib/cosi/resource.ts";
import type { State } from "../../lib/cosi/state/state.ts";
import { poll } from "../../lib/cosi/testing_until.ts";
import {
  findResource,
  peekResource,
  putResource,
  removeResource,
  replaceResource,
} from "../../lib/cosi/typed.ts";
import { HistoryService } from "../../proto/gen/batuta/history_pb.ts";
import {
  type ClusterProgress,
  RolloutBlocker_Kind as Blocker,
} from "../../proto/gen/batuta/progress_pb.ts";
import { CATALOGUE } from "../../resources/catalogue.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterMachine } from "../../resources/cluster/cluster_machine.ts";
import { ConfigPatch } from "../../resources/config/config_patch.ts";
import { KubernetesManifestGroup } from "../../resources/kubernetes/manifests.ts";
import { LABEL_CLUSTER } from "../../resources/labels.ts";
import { MachineStatus } from "../../resources/machine/machine.ts";
import { ControllerWait } from "../../resources/system/controller_wait.ts";
import { createClient } from "../../lib/rpc/client.ts";
import { Code } from "../../lib/rpc/grpc/status.ts";
import { grant, outcomeOf } from "../../server/api/testing_auth_server.ts";
import { type Secured, startSecured } from "../support/secured_server.ts";
import { fillFleet, type LargeFleet } from "./large_fleet.ts";
import { openTab } from "./view_client.ts";

const FLEET = { case: "fleet", value: {} } as const;
const COUNT = 600;

/** A new connection that counts its calls, each of which is signed. */
function countCalls(server: Secured, signer: Pick<Signer, "sign">) {
  let calls = 0;
  const sign: Signer["sign"] = (...args) => (calls++, signer.sign(...args));
  return { connection: server.connect({ sign }), calls: () => calls };
}

const STEPS: Record<string, (server: Secured, fleet: LargeFleet) => Promise<void>> = {
  async "fleet rows are complete, sorted by severity, and updated live"(server, fleet) {
    await using tab = await openTab(await server.as("reader", "Reader"));
    const { rows } = await tab.subscribe(FLEET);
    const states = () => [...rows.values()].map(({ state }) => state);
    const before = states();
    strictEqual(rows.size, COUNT);
    deepStrictEqual([...new Set(before)], ["NEEDS_YOU", "OFFLINE", "CHANGING", "RUNNING", "FREE"]);
    const { name, addresses, serial, labels } = rows.get(fleet.ids[0] ?? "") ?? {};
    deepStrictEqual([name, addresses, serial], [
      "prod-ams-1-cp1",
      "10.0.0.10 172.20.0.1",
      "SN7000000",
    ]);
    ok(labels?.includes("site=ams"));
    const urgent = await tab.subscribe({ case: "fleet", value: { onlyNeedsYou: true } });
    strictEqual(urgent.rows.size, before.lastIndexOf("NEEDS_YOU") + 1);
    const stop = new AbortController();
    const churning = fleet.churn(500, stop.signal);
    await poll(() => ok(states().filter((state) => state === "CHANGING").length > 100)).finally(
      () => stop.abort(),
    );
    await churning;
    await poll(() => deepStrictEqual(states(), before));
    strictEqual(urgent.updates, 2);
  },

  async "a fleet query can name one cluster or one machine"(server, { ids, clusters }) {
    const [[own = "", other = ""], [machine = ""]] = [clusters, ids];
    await using tab = await openTab(await server.as("reader", "Reader"));
    const all = [...(await tab.subscribe(FLEET)).rows.values()];
    const members = await tab.subscribe({ case: "fleet", value: { cluster: own } });
    deepStrictEqual([...members.rows.values()], all.filter(({ cluster }) => cluster === own));
    const one = await tab.subscribe({ case: "fleet", value: { machine } });
    deepStrictEqual([[...one.rows.keys()], one.removed, members.removed], [[machine], [], []]);
    await rejects(tab.subscribe({ case: "fleet", value: { cluster: "a".repeat(5_000) } }), {
      code: "invalidArgument",
    });
    const tenant = await server.as("tenant", "None");
    await grant(server.state, ["tenant@serviceaccount.omni.sidero.dev", "Reader", own]);
    await using limited = await openTab(tenant);
    const hidden = await limited.subscribe({ case: "fleet", value: { cluster: other } });
    deepStrictEqual([hidden.rows.size, hidden.removed], [0, []]);
  },

  async "every type has the same content as in the state service"(
    server,
    { clusters: [own = ""] },
  ) {
    const [tenant, reader] = [
      await server.as("tenant", "None"),
      await server.as("reader", "Reader"),
    ];
    await grant(server.state, ["tenant@serviceaccount.omni.sidero.dev", "Reader", own]);
    for (const visitor of [tenant, reader]) {
      // These change with every call.
      const types = CATALOGUE.filter(({ type }) => !type.includes("LastActive"));
      while (types.length > 0) {
        await using tab = await openTab(visitor);
        await Promise.all(
          types.splice(0, 60).map(async ({ type, namespace }) => {
            const listed = visitor.state.list({ type, namespace });
            const followed = tab.subscribe({ case: "resources", value: { type } }).then((
              { resources },
            ) => [...resources.values()]);
            const [got, wanted] = await Promise.all(
              [followed, listed].map((all) =>
                all.then((each) => each.map(({ wire }) => wire.toBase64()), () => outcomeOf(all))
              ),
            );
            deepStrictEqual(got, wanted, type);
          }),
        );
      }
    }
  },

  async "resource lists respect selector and limit, and bursts are coalesced"(server) {
    await using tab = await openTab(await server.as("operator", "Operator"));
    const put = (id: string, data = "", labels = { a: "b" }) =>
      putResource(server.state, ConfigPatch, { id, labels, spec: { data } });
    for (const id of ["p1", "p2", "p3"]) await put(id);
    const { type } = ConfigPatch;
    const some = await tab.subscribe({
      case: "resources",
      value: { type, labels: "a=b", limit: 2 },
    });
    deepStrictEqual([...some.resources.keys(), some.total], ["p1", "p2", 3]);
    await put("p1", "", { a: "c" });
    await poll(() => deepStrictEqual([...some.resources.keys(), some.total], ["p2", "p3", 2]));
    const one = await tab.subscribe({ case: "resources", value: { type, id: "late" } });
    for (let at = 1; at <= 5_000; at++) await put("late", `# ${at}`);
    await poll(() => strictEqual(one.resources.get("late")?.metadata.version, 5_000));
    ok(one.updates < 10);
    await rejects(tab.subscribe({ case: "resources", value: { type, labels: "a in (" } }), {
      code: "invalidArgument",
    });
  },

  async "explanations match ctl, are aggregated, and clear when their cause is gone"(
    server,
    { ids },
  ) {
    const reader = await server.as("reader", "Reader");
    await using tab = await openTab(reader);
    const rows = [...(await tab.subscribe(FLEET)).rows.values()];
    const diskless = rows.filter(({ reason }) => reason.includes("no disk"));
    const group = await tab.subscribe({
      case: "explain",
      value: { refs: ids.map((id) => refOf(MachineStatus, id)) },
    });
    const find = (words: string, of = group) =>
      of.explanation?.obstacles.find(({ reason }) => reason.includes(words));
    deepStrictEqual([
      find("no disk")?.count,
      find("no disk")?.needsPerson,
      find("upgrading")?.needsPerson,
    ], [diskless.length, true, false]);
    match(find("no disk")?.nextStep ?? "", /another install disk/);
    const ref = refOf(Cluster, diskless[0]?.cluster ?? "");
    const cluster = await tab.subscribe({ case: "explain", value: { refs: [ref] } });
    strictEqual(
      find("no disk", cluster)?.chain[0]?.ref?.id,
      ref.id,
      cluster.explanation?.text ?? "",
    );
    const timeless = (text = "") => text.replace(/for \d+\w/g, "");
    strictEqual(
      timeless(cluster.explanation?.text),
      timeless((await explain(reader, "cluster", ref.id, { verbose: true })).text),
    );
    for (
      const [type, name = ""] of [["cluster", ref.id], ["machine", diskless[0]?.name]] as const
    ) {
      const { calls, connection } = countCalls(server, reader);
      match((await explain(connection, type, name, {})).text, /^Action required: .*no disk/m);
      ok(calls() > 0 && calls() <= 5, `${calls()} calls`);
    }
    for (const { metadata } of server.state.snapshot(ControllerWait)) {
      await server.state.destroy(metadata, metadata);
    }
    await poll(() => deepStrictEqual(cluster.explanation?.obstacles, []));
  },

  async "progress is pushed, and names a manifest group only to its readers"(
    server,
    { clusters: [own = ""] },
  ) {
    const { calls, connection } = countCalls(server, await server.as("admin", "Admin"));
    const manifests = ({ blockers }: ClusterProgress) =>
      blockers.filter(({ kind }) => kind === Blocker.MANIFESTS).map(({ id }) => id);
    const frames = progressFrames(connection, own);
    deepStrictEqual(manifests((await frames.next()).value.view), []);
    const group = { id: "private", labels: { [LABEL_CLUSTER]: own }, spec: { mode: 1 } };
    await putResource(server.state, KubernetesManifestGroup, group);
    deepStrictEqual(manifests(await firstFrame(frames, (one) => manifests(one).length > 0)), [
      "private",
    ]);
    strictEqual(calls(), 1);
    const masked = await firstFrame(progressFrames(await server.as("reader", "Reader"), own));
    deepStrictEqual([manifests(masked), JSON.stringify(masked).includes("private")], [[""], false]);
  },

  async "a command that waits for a resource makes one call"(server) {
    const { calls, connection } = countCalls(server, await server.as("admin", "Admin"));
    const exists = async (state: State) => !!await findResource(state, ConfigPatch, "awaited");
    let checks = 0;
    await waitFor(connection.state, {
      untilMs: Infinity,
      timeout: "",
      async isReached(state) {
        if (++checks === 3) {
          await putResource(server.state, ConfigPatch, { id: "awaited", spec: {} });
        }
        return await exists(state);
      },
    });
    deepStrictEqual([checks >= 3, calls()], [true, 1]);
    await removeResource(server.state, ConfigPatch, "awaited");
    await rejects(
      waitFor(connection.state, { untilMs: 0, timeout: "late", isReached: exists }),
      /late/,
    );
  },

  async "a change is announced only to those who may read it"(
    server,
    { clusters: [cluster = ""] },
  ) {
    const [admin, reader] = [
      await server.as("admin", "Admin"),
      await server.as("reader", "Reader"),
    ];
    await using own = await openTab(admin);
    await using other = await openTab(reader);
    const what = { case: "lastChange", value: true } as const;
    const seen = await own.subscribe(what);
    await putResource(admin.state, ConfigPatch, {
      id: "announced",
      labels: { [LABEL_CLUSTER]: cluster },
      spec: { data: "machine: {}" },
    });
    const { changes: [change] } = await createClient(HistoryService, admin.channel).listChanges({});
    await poll(() => strictEqual(seen.lastChange, change?.number));
    ok((await other.subscribe(what)).lastChange < seen.lastChange);
  },

  async "bundles and machine events need the permission to read them"(server, { ids: [id = ""] }) {
    await using reader = await openTab(await server.as("reader", "Reader"));
    await using nobody = await openTab(await server.as("nobody", "None"));
    for (
      const what of [{ case: "bundles", value: true }, {
        case: "machineEvents",
        value: id,
      }] as const
    ) {
      ok((await reader.subscribe(what)).isSynced);
      await rejects(nobody.subscribe(what), { code: "permissionDenied" });
    }
  },

  async "search finds by name, address, serial number and label"(server) {
    await using tab = await openTab(await server.as("reader", "Reader"));
    const first = async (text: string) => (await tab.client.search({ text })).hits[0]?.name;
    for (const text of [" PROD-ams-1-CP1\r\n", "10.0.0.10", "sn7000000", "cp1 site=ams"]) {
      strictEqual(await first(text), "prod-ams-1-cp1");
    }
    strictEqual(await first("prod-ams-1"), "prod-ams-1");
    strictEqual(await first("late"), undefined, "a Reader sees no patches");
    await rejects(first("x".repeat(257)), /the limit is 256/);
  },

  async "a user with one cluster gets no updates of others, and none after losing access"(
    server,
    fleet,
  ) {
    const [own = "", other = ""] = fleet.clusters;
    const tenant = await server.as("tenant", "None");
    await using tab = await openTab(tenant);
    const { rows, removed } = await tab.subscribe(FLEET);
    deepStrictEqual([...new Set(rows.values().map(({ cluster }) => cluster))], [own]);
    strictEqual((await tab.client.search({ text: other })).total, 0);
    await using reader = await openTab(await server.as("reader", "Reader"));
    const troubled = async (of: typeof tab) => {
      const { explanation } = await of.subscribe({ case: "problems", value: true });
      return new Set(explanation?.obstacles.flatMap(({ clusters }) => clusters));
    };
    const all = await troubled(reader);
    ok(all.size > 1);
    deepStrictEqual([...await troubled(tab)], all.has(own) ? [own] : []);
    const [id = ""] = rows.keys();
    const foreign = fleet.ids.find((each) => !rows.has(each)) ?? "";
    const refs = [refOf(Cluster, other), refOf(Cluster, "none"), refOf(MachineStatus, foreign)];
    const { explanation } = await tab.subscribe({ case: "explain", value: { refs } });
    deepStrictEqual([explanation?.omitted, explanation?.text], [3, ""]);
    await rejects(tab.subscribe({ case: "machineLog", value: { machine: foreign } }), {
      code: "permissionDenied",
    });
    for (const name of [other, "none"]) {
      await rejects(explain(tenant, "cluster", name, {}), { code: "permissionDenied" });
      await rejects(tab.subscribe({ case: "progress", value: name }), { code: "permissionDenied" });
    }
    const frames = progressFrames(tenant, own);
    match((await frames.next()).value.view.tree.text, /healthy/);
    const usageOf = (kind: "cluster" | "machine", value: string) =>
      tab.subscribe({ case: "usage", value: { of: { case: kind, value } } });
    await rejects(usageOf("machine", foreign), { code: "permissionDenied" });
    await rejects(usageOf("cluster", other), { code: "permissionDenied" });
    await usageOf("cluster", own);
    const usage = await usageOf("machine", id);
    const one = await tab.subscribe({ case: "resources", value: refOf(MachineStatus, id) });
    await removeResource(server.state, MachineStatus, foreign);
    const status = peekResource(server.state, MachineStatus, id);
    ok(status);
    await replaceResource(server.state, MachineStatus, status, {
      spec: { cluster: other },
      labels: { [LABEL_CLUSTER]: other },
    });
    await poll(() => deepStrictEqual([removed, one.failure?.code], [[id], Code.PermissionDenied]));
    await removeResource(server.state, ClusterMachine, id);
    await poll(() => strictEqual(usage.failure?.code, Code.PermissionDenied));
    await grant(server.state);
    strictEqual(codeOf(await tab.ended), "aborted");
    await rejects(firstFrame(frames, () => false), { code: "permissionDenied" });
  },

  async "large queries are refused, or count as several subscriptions"(server, fleet) {
    await using tab = await openTab(await server.as("large", "Reader"));
    const value = { type: Cluster.type, labels: `${"a,".repeat(2_048)}a` };
    await rejects(tab.subscribe({ case: "resources", value }), /the limit is 4096/);
    const refs = fleet.ids.map((id) => refOf(Cluster, id.repeat(28)));
    const what = { case: "explain", value: { refs } } as const;
    const subscribe = (key: number) => tab.client.subscribe({ session: tab.session, key, what });
    for (let key = 101; key <= 106; key++) await subscribe(key);
    await rejects(subscribe(107), /64 subscriptions/);
    await subscribe(106);
  },

  async "sessions are private and limited, and leak no watches"(server) {
    const visitor = await server.as("many", "Reader");
    const watches = server.state.watchCount();
    await using tabs = new AsyncDisposableStack();
    const tab = tabs.use(await openTab(visitor));
    const admin = tabs.use(await openTab(await server.as("admin", "Admin")));
    await rejects(admin.client.subscribe({ session: tab.session, what: FLEET }), {
      code: "notFound",
    });
    const what = { case: "resources", value: { type: Cluster.type, limit: 1 } } as const;
    await Promise.all(Array.from({ length: 64 }, () => tab.subscribe(what)));
    await rejects(tab.subscribe(what), /64 subscriptions/);
    await tab.client.unsubscribe({ session: tab.session, key: 1 });
    await tab.subscribe(what);
    for (let open = 1; open < 16; open++) tabs.use(await openTab(visitor));
    await rejects(openTab(visitor), /16 tabs/);
    await tabs.disposeAsync();
    await poll(() => ok(server.state.watchCount() <= watches));
  },
};

Deno.test("the view service", async (t) => {
  await using server = await startSecured();
  const fleet = await fillFleet(server, COUNT);
  for (const [name, step] of Object.entries(STEPS)) await t.step(name, () => step(server, fleet));
});
