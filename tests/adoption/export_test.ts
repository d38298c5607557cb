// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

/** Adopt, export and detach, with the real talosctl, kubectl and kube-apiserver. @module */

import assert from "node:assert/strict";
import { readdirSync, statSync } from "node:fs";
import { formatError } from "../../lib/base/errors.ts";
import { adoptOrAbort } from "../../cli/ctl/adoption/run.ts";
import { runClusterSet } from "../../cli/ctl/settings/cluster_set.ts";
import { withState } from "../../cli/ctl/connect.ts";
import { exportCluster, type ExportOptions } from "../../cli/ctl/export/export.ts";
import {
  adminCredentialsOf,
  fetchExport,
  readIndex,
  writeExport,
} from "../../cli/ctl/export/files.ts";
import { reachNodes } from "../../cli/ctl/export/nodes.ts";
import type { State } from "../../lib/cosi/state/state.ts";
import { startEtcd } from "../../lib/cosi/store/etcd/child.ts";
import { createResource, findResource } from "../../lib/cosi/typed.ts";
import { paceAt } from "../../lab/machine_core.ts";
import { type StandaloneCluster, startStandaloneCluster } from "../../lab/standalone.ts";
import { ClusterExportService } from "../../proto/gen/batuta/export_pb.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ANNOTATION_CLUSTER_LOCKED } from "../../resources/labels.ts";
import { DetachedMachine, Link } from "../../resources/link/link.ts";
import { ClusterMaintenance } from "../../resources/maintenance/cluster_maintenance.ts";
import { createClient } from "../../lib/rpc/client.ts";
import { encodeConfig, loadConfig } from "../../talos/config/config_load.ts";
import { configFacts, parseDocuments } from "../../talos/config/documents.ts";
import { settingsOf } from "../../talos/config/kubernetes_components.ts";
import { issueKubernetesAdminCertificate } from "../../talos/config/secrets/certificates.ts";
import { endChild } from "../support/child_process.ts";
import { DEADLINE_MS } from "../support/emulated_cluster.ts";
import { type ServerProcess, startServerProcess, within } from "../support/server_process.ts";
import { startApiServer } from "../support/api_server.ts";
import { hasProgram } from "../support/lab_server.ts";

const NAME = "standalone";
const DISRUPTIVE =
  /^(?:Bootstrap|Reset|Reboot|Shutdown|Etcd(?:Leave|Remove|Forfeit|Recover))|Upgrade|Install/;

interface Site {
  readonly server: ServerProcess;
  readonly cluster: StandaloneCluster;
  readonly folder: string;
  readonly etcd: string;
  readonly connection: { readonly endpoint: string };
}

function configsOf({ cluster }: Site): string[] {
  return cluster.machines.map(({ config }) => config ?? "");
}

async function run(program: string, ...args: string[]): Promise<string> {
  const { success, stdout, stderr } = await new Deno.Command(program, { args }).output();
  assert.ok(success, new TextDecoder().decode(stderr));
  return new TextDecoder().decode(stdout);
}

type Call = (path: string, init?: { token?: string; body?: object }) => Promise<[number, string]>;

/** The values that Talos takes from the configuration for kube-apiserver. */
function apiServerSettings(site: Site) {
  const documents = parseDocuments(configsOf(site)[0] ?? "");
  const { endpoint = "", serviceAccountKey: key = "", kubernetesCa } = configFacts(documents);
  const flag = (name: string) =>
    settingsOf(documents, "kube-apiserver").flags.get(name)?.join() ?? endpoint;
  const ca = { crt: kubernetesCa?.crt ?? "", key: kubernetesCa?.key ?? "" };
  return { ca, key, issuer: flag("service-account-issuer"), audience: flag("api-audiences") };
}

async function withApiServer<T>(site: Site, work: (call: Call, url: string) => Promise<T>) {
  const { ca, ...tokens } = apiServerSettings(site);
  const admin = await issueKubernetesAdminCertificate(ca, { nowMs: Date.now() });
  using asAdmin = Deno.createHttpClient({ caCerts: [ca.crt], cert: admin.crt, key: admin.key });
  using asBearer = Deno.createHttpClient({ caCerts: [ca.crt] });
  const { child, port } = await startApiServer(site.folder, site.etcd, ca, tokens);
  const url = `https://127.0.0.1:${port}`;
  const call: Call = async (path, { token, body } = {}) => {
    const reply = await fetch(url + path, {
      client: token ? asBearer : asAdmin,
      headers: {
        "content-type": "application/json",
        ...token && { authorization: `Bearer ${token}` },
      },
      ...body && { method: "POST", body: JSON.stringify(body) },
    });
    return [reply.status, await reply.text()];
  };
  try {
    await within(
      DEADLINE_MS,
      "kube-apiserver is ready",
      () => call("/readyz").then(([status]) => status === 200, () => false),
    );
    return await work(call, url);
  } finally {
    await endChild(child, "SIGKILL");
  }
}

async function issueToken(call: Call): Promise<string> {
  const accounts = "/api/v1/namespaces/kube-system/serviceaccounts";
  await call(accounts, { body: { metadata: { name: "app" } } });
  const [, text] = await call(`${accounts}/app/token`, { body: { spec: {} } });
  return JSON.parse(text).status.token;
}

function exportTo(
  site: Site,
  options: Partial<ExportOptions>,
  wrap = (state: State) => state,
  say = () => {},
) {
  const all = { to: `${site.folder}/export`, yes: true, timeout: "", ...options };
  return withState(
    site.connection,
    (state, channel) =>
      exportCluster(
        { state: wrap(state), channel, say, untilMs: Date.now() + DEADLINE_MS },
        NAME,
        all,
      ),
  );
}

function untilDetachable(site: Site, endpoint: string): Promise<void> {
  return withState(site.connection, async (_, channel) => {
    await within(
      DEADLINE_MS,
      "the rollout has ended",
      async () =>
        configsOf(site).every((config) =>
          configFacts(parseDocuments(config)).endpoint === endpoint
        ) &&
        (await createClient(ClusterExportService, channel).checkDetach({ cluster: NAME })).blockers
            .length === 0,
    );
  });
}

/** Asserts that the files are private, and that talosctl generates the running configurations. */
async function checkFiles(site: Site): Promise<void> {
  const directory = `${site.folder}/export`;
  for (const name of ["", ...readdirSync(directory, { recursive: true, encoding: "utf8" })]) {
    const info = statSync(`${directory}/${name}`);
    assert.equal(info.mode & 0o777, info.isDirectory() ? 0o700 : 0o600, name);
  }
  await run("sh", "-c", 'cd "$0" && sh export/generate.sh generated', site.folder);
  const documentsOf = (text: string) => loadConfig(text).map((each) => encodeConfig([each])).sort();
  const read = (folder: string) =>
    readdirSync(folder).map((name) => documentsOf(Deno.readTextFileSync(`${folder}/${name}`)))
      .sort();
  assert.deepEqual(read(`${directory}/machines`), configsOf(site).map(documentsOf).sort());
  assert.deepEqual(read(`${site.folder}/generated`), read(`${directory}/machines`));
}

/** Stops the command after each change of the server or a node, and kills the server each time. */
async function detachInSteps(site: Site): Promise<number> {
  for (let stops = 0;; stops++) {
    const [before, stop] = [configsOf(site).join(), new Error("stopped")];
    const wrap = (state: State): State =>
      new Proxy(state, {
        get: (target, name) => {
          const method = Reflect.get(target, name);
          if (typeof method !== "function") return method;
          if (!/^(?:update|teardown)/.test(String(name))) return method.bind(target);
          return async (...args: unknown[]) => {
            await method.apply(target, args);
            throw stop;
          };
        },
      });
    const say = (): void => {
      if (configsOf(site).join() !== before) throw stop;
    };
    try {
      await exportTo(site, { detach: true, skipEndpointCheck: true }, wrap, say);
      return stops;
    } catch (error) {
      if (error !== stop || stops > 20) throw error;
    }
    await site.server.end("SIGKILL");
    await site.server.start();
  }
}

async function refusesWithoutChange(site: Site): Promise<void> {
  const before = configsOf(site);
  await assert.rejects(
    exportTo(site, { to: site.folder, detach: true }),
    /neither an empty directory/,
  );
  await exportTo(site, { detach: true, dryRun: true });
  await withState(site.connection, async (state, channel) => {
    const server = { state, channel, say: () => {}, untilMs: 0 };
    const options = { to: `${site.folder}/export`, detach: true, yes: true, timeout: "" };
    await assert.rejects(
      exportCluster(server, NAME, options),
      (error) => /localhost:1 does not lead to the cluster/.test(formatError(error)),
    );
    using cleanup = new DisposableStack();
    const exported = await fetchExport(channel, NAME, true);
    const credentials = await adminCredentialsOf(exported);
    const held = [{ machines: exported.nodes.slice(1).map(({ id }) => id), count: 1 }];
    await writeExport(`${site.folder}/held`, exported, { cluster: NAME, credentials, held });
    assert.deepEqual(
      readdirSync(`${site.folder}/held/machines`).map((name) => name.split(".").at(-1)).sort(),
      ["held", "yaml"],
    );
    const hidden = { ...exported, nodes: exported.nodes.map((node) => ({ ...node, address: "" })) };
    const reach = (addresses: readonly string[]) =>
      reachNodes(hidden, credentials, addresses, cleanup);
    await assert.rejects(
      reach(site.cluster.addresses.slice(0, 1)),
      /Cannot reach \S+ without the server/,
    );
    assert.equal((await reach(site.cluster.addresses)).length, 2);
  });
  assert.deepEqual(configsOf(site), before);
  assert.equal(readIndex(`${site.folder}/export`).detach, false);
  const cluster = await findResource(site.server.state, Cluster, NAME);
  assert.ok(cluster && !(ANNOTATION_CLUSTER_LOCKED in cluster.metadata.annotations));
}

async function adopt({ server, cluster, folder, connection }: Site): Promise<void> {
  const talosconfig = `${folder}/talosconfig`;
  await Deno.writeTextFile(talosconfig, cluster.talosconfig);
  const options = { talosconfig, yes: true, wait: false, timeout: "", keepLocked: true };
  await withState(
    connection,
    (state, channel) =>
      adoptOrAbort({ state, channel }, options, { print: () => {}, timeoutMs: DEADLINE_MS }),
  );
  await createResource(server.state, ClusterMaintenance, NAME, {
    spec: { controlPlaneWatch: "1s" },
  });
  await withState(
    connection,
    (state, channel) =>
      adoptOrAbort({ state, channel }, { ...options, keepLocked: false }, {
        print: () => {},
        timeoutMs: DEADLINE_MS,
      }),
  );
}

Deno.test({
  name: "a cluster is adopted, exported and detached (needs talosctl, kubectl and kube-apiserver)",
  ignore: !["talosctl", "kubectl", "kube-apiserver", "etcd"].every((name) =>
    hasProgram(name, "--help")
  ),
  fn: async (t) => {
    await using cleanup = new AsyncDisposableStack();
    const folder = cleanup.adopt(
      await Deno.makeTempDir(),
      (path) => Deno.remove(path, { recursive: true }),
    );
    const etcd = cleanup.adopt(
      await startEtcd({ dataDirectory: `${folder}/etcd` }),
      (etcd) => etcd.close(),
    );
    const server = cleanup.use(await startServerProcess());
    const patches = ["machine: {sysctls: {vm.swappiness: '1'}}"];
    const cluster = cleanup.use(
      await startStandaloneCluster({ workers: 1, patches, pace: paceAt(100) }),
    );
    const connection = { endpoint: `http://127.0.0.1:${server.apiPort}` };
    const site = { server, cluster, folder, etcd: etcd.endpoint, connection };
    const boots = cluster.machines.map(({ bootId }) => bootId);
    let token = "";
    const acceptsToken = async (call: Call) =>
      assert.equal((await call("/api", { token }))[0], 200);

    await t.step(
      "a token stays valid after the adoption",
      () =>
        withApiServer(site, async (call) => {
          token = await issueToken(call);
          const before = apiServerSettings(site);
          await adopt(site);
          await untilDetachable(site, cluster.endpoint);
          assert.deepEqual(apiServerSettings(site), before);
          await acceptsToken(call);
        }),
    );
    await t.step(
      "talosctl reproduces the export of a cluster that moved to another endpoint",
      async () => {
        const move = { ...connection, yes: true, controlPlaneEndpoint: " LocalHost:1 " };
        const refusal = await runClusterSet(NAME, move).then(() => "", formatError);
        const [, risk] = /is neither a VIP[^]*--accept-risk (\S+)/.exec(refusal) ?? [];
        assert.ok(risk, refusal);
        await runClusterSet(NAME, { ...move, acceptRisk: [risk] });
        await untilDetachable(site, "https://localhost:1");
        await exportTo(site, {});
        await checkFiles(site);
      },
    );
    await t.step("a dry run and a refusal change nothing", () => refusesWithoutChange(site));
    await t.step(
      "a detach continues after the command and the server stop at each step",
      async () => {
        // The lock, the mark, two nodes, the removal and the join token.
        assert.equal(await detachInSteps(site), 6);
        assert.deepEqual(await server.state.list(Cluster), []);
        await within(
          DEADLINE_MS,
          "the Links are gone",
          async () => (await server.state.list(Link)).length === 0,
        );
        assert.equal((await server.state.list(DetachedMachine)).length, configsOf(site).length);
        assert.doesNotMatch(configsOf(site).join(), /SideroLink|EventSink|KmsgLog|fdae:/);
        await checkFiles(site);
      },
    );
    await t.step("the token and the exported credentials work after the detach", async () => {
      const worker = cluster.addresses[1] ?? "";
      await run(
        "talosctl",
        "--talosconfig",
        `${folder}/export/talosconfig`,
        "-n",
        worker,
        "get",
        "machineconfig",
      );
      await withApiServer(site, async (call, url) => {
        await acceptsToken(call);
        const flags = [
          `--kubeconfig=${folder}/export/kubeconfig`,
          `--server=${url}`,
          `--cache-dir=${folder}/cache`,
        ];
        assert.match(
          await run("kubectl", ...flags, "get", "--raw", "/api/v1/namespaces"),
          /kube-system/,
        );
      });
    });
    assert.deepEqual(cluster.machines.map(({ bootId }) => bootId), boots);
    const calls = cluster.machines.flatMap(({ calls }) => [...calls.keys()]);
    assert.deepEqual(calls.filter((name) => DISRUPTIVE.test(name)), []);
  },
});
