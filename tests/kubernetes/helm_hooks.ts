// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Drives the manifest group controller against a real API server, and acts as its Job controller.
 *
 * @module
 */

import { createHash } from "node:crypto";
import { dirname } from "node:path";
import { systemClock } from "../../lib/base/clock.ts";
import type { Reason } from "../../lib/base/reason.ts";
import { Secret } from "../../lib/base/redact.ts";
import { renderChart } from "../../cli/ctl/template/helm.ts";
import { syncManifestGroup } from "../../controllers/kubernetes/manifests/group_pass.ts";
import { planManifestGroup } from "../../controllers/kubernetes/manifests/group_status.ts";
import type { Resource } from "../../lib/cosi/resource.ts";
import { startEtcd } from "../../lib/cosi/store/etcd/child.ts";
import { fakeResource } from "../../lib/cosi/testing.ts";
import { createKubernetesCaller, type KubernetesCaller } from "../../adapters/kubernetes/caller.ts";
import {
  createManifestApi,
  type ManifestApi,
} from "../../adapters/kubernetes/manifests/manifest_api.ts";
import { asText, asTrees, parseTree, valueAt } from "../../adapters/kubernetes/objects.ts";
import type { KubernetesTarget } from "../../adapters/kubernetes/target.ts";
import { KubernetesManifestGroupSpec_Mode as Mode } from "../../proto/gen/omni/specs_pb.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { LoadBalancerStatus } from "../../resources/cluster/cluster_endpoint.ts";
import {
  KubernetesManifestGroup,
  KubernetesManifestGroupStatus,
  type ManifestGroup,
} from "../../resources/kubernetes/manifests.ts";
import {
  ANNOTATION_DRY_RUN,
  ANNOTATION_RETRY_HOOKS,
  LABEL_CLUSTER,
} from "../../resources/labels.ts";
import { dialTcp } from "../../lib/rpc/stream/tcp.ts";
import { issueKubernetesAdminCertificate } from "../../talos/config/secrets/certificates.ts";
import { createCa } from "../../talos/config/secrets/pki.ts";
import { startApiServer } from "../support/api_server.ts";
import { endChild } from "../support/child_process.ts";
import { runProgram } from "../support/run_program.ts";
import { within } from "../support/server_process.ts";
import { writeKubeconfig } from "./helm_chart.ts";

const DEADLINE_MS = 180_000;
const MAX_PASSES = 200;
const labels = { [LABEL_CLUSTER]: "c" };

function hook(name: string, events: string, weight: number, policy?: string): string {
  const annotations = {
    "helm.sh/hook": events,
    "helm.sh/hook-weight": String(weight),
    "helm.sh/hook-delete-policy": policy,
  };
  return `metadata: ${JSON.stringify({ name, annotations })}\n`;
}

function job(metadata: string, more = ""): string {
  const pod = '{restartPolicy: Never, containers: [{name: a, image: "a:{{ .Chart.Version }}"}]}';
  return `apiVersion: batch/v1\nkind: Job\n${metadata}spec: {${more}template: {spec: ${pod} } }\n`;
}

const TEMPLATES = [
  "apiVersion: v1\nkind: ServiceAccount\nmetadata: {name: app}\n",
  'apiVersion: v1\nkind: ConfigMap\nmetadata: {name: "settings-{{ .Chart.Version }}"}\n',
  job(hook("migrate", "pre-install, pre-upgrade", 10)),
  `apiVersion: v1\nkind: ServiceAccount\n${
    hook("migrate", "pre-install,pre-upgrade", 10, "hook-succeeded")
  }`,
  job(hook("check", "pre-install", -1, "before-hook-creation,hook-succeeded")),
  `{{ if .Release.IsUpgrade }}\n${job(hook("backup", "pre-upgrade", 9))}{{ end }}\n`,
  job(hook("seed", "post-install", 0, "hook-failed")),
  job(hook("notify", "post-upgrade", 0), "ttlSecondsAfterFinished: 0, "),
  job(hook("uninstall", "pre-delete", 0)),
];

interface PassOptions {
  /** Ends the sync after its first write, whose response and status are lost. */
  readonly crashes?: boolean;
  /** Applies hooks as ordinary objects, as release 0.2.0 did. */
  readonly ignoresHooks?: boolean;
  readonly isUnreachable?: boolean;
}

/** A manifest group with the chart, whose namespace is the name of the group. */
export class TestGroup {
  group: ManifestGroup = fakeResource(KubernetesManifestGroup, "none", {});
  status: Resource<typeof KubernetesManifestGroupStatus> | undefined;

  constructor(
    readonly cluster: HookCluster,
    readonly namespace: string,
    readonly id: string,
    readonly mode: Mode,
  ) {}

  #plan(nowMs: number, others: readonly ManifestGroup[] = []) {
    return planManifestGroup(this.group, {
      cluster: fakeResource(Cluster, "c", {}),
      holds: {},
      balancer: fakeResource(LoadBalancerStatus, "c", { healthy: true }),
      target: this.cluster.target,
      groups: [this.group, ...others],
      statuses: [],
      current: this.status,
      secrets: [],
      nowMs,
      risks: [],
      acceptance: { cluster: "c", acknowledged: [] },
    });
  }

  /** Why the controller waits right after a sync. */
  get reason(): Reason | undefined {
    const plan = this.#plan(0);
    return plan.kind === "wait" ? plan.reason : undefined;
  }

  /** Runs the next sync with a new client. Returns whether it crashed. */
  async pass(options: PassOptions = {}, others: readonly ManifestGroup[] = []): Promise<boolean> {
    const plan = this.#plan(3_600_000, others);
    if (plan.kind !== "write" || plan.action === undefined) return false;
    let hasCrashed = false;
    const { caller } = this.cluster;
    const api = createManifestApi({
      ...caller,
      async call(target, request, callOptions) {
        if (options.isUnreachable) throw new Error("unreachable");
        const read = async () =>
          request.method === "GET" || !options.crashes ? "" : (await caller.call(target, {
            method: "GET",
            target: request.target.replace(/\?.*/, ""),
          })).text;
        const before = await read();
        const reply = await caller.call(target, request, callOptions);
        hasCrashed = before !== await read();
        if (hasCrashed) throw new Error("crashed");
        return reply;
      },
    }, systemClock);
    const sync: ManifestApi["sync"] = (target, manifests, all, signal) =>
      api.sync(
        target,
        manifests,
        options.ignoresHooks ? { ...all, release: undefined } : all,
        signal,
      );
    const ports = { manifests: { sync }, manifestText: ({ spec }: ManifestGroup) => spec.data };
    const { signal } = new AbortController();
    const result = await syncManifestGroup(this.group, plan.action, ports, signal);
    if (hasCrashed) return true;
    const { sha256 = "", appliedSha256 = "" } = plan.spec;
    const spec = { sha256, appliedSha256, ...result };
    this.status = fakeResource(KubernetesManifestGroupStatus, this.id, spec, { labels });
    return false;
  }

  /** Sets the chart's version, and syncs until the group is applied or has failed. */
  async sync(
    version: string,
    options: PassOptions & { readonly retry?: string; readonly isDryRun?: boolean } = {},
  ): Promise<void> {
    const annotations = {
      ...options.retry && { [ANNOTATION_RETRY_HOOKS]: options.retry },
      ...options.isDryRun && { [ANNOTATION_DRY_RUN]: "" },
    };
    const spec = { mode: this.mode, data: await this.cluster.render(this.namespace, version) };
    this.group = fakeResource(KubernetesManifestGroup, this.id, spec, { labels, annotations });
    for (let count = 0; count < MAX_PASSES; count++) {
      const hasCrashed = await this.pass(options);
      if (!hasCrashed && this.reason?.severity !== "progress") return;
      await this.cluster.finishJobs();
    }
    throw new Error(`The group does not converge: ${JSON.stringify(this.status?.spec)}`);
  }

  async remove(successor?: TestGroup): Promise<void> {
    const updated = { $typeName: "google.protobuf.Timestamp", seconds: 3_600n, nanos: 0 } as const;
    const metadata = { ...this.group.metadata, phase: "tearingDown", updated } as const;
    this.group = { ...this.group, metadata };
    await this.pass({}, successor && [successor.group]);
  }
}

/** An API server, and the two versions of the chart. */
export class HookCluster implements AsyncDisposable {
  /** The names of the Jobs that fail. */
  readonly failing = new Set<string>();
  readonly #finished = new Map<string, string[]>();
  readonly #rendered = new Map<string, string>();

  constructor(
    readonly directory: string,
    readonly caller: KubernetesCaller,
    readonly target: KubernetesTarget,
    readonly cleanup: AsyncDisposableStack,
  ) {}

  [Symbol.asyncDispose](): Promise<void> {
    return this.cleanup.disposeAsync();
  }

  group(name: string, { position = 200, isOneTime = false } = {}): TestGroup {
    const mode = isOneTime ? Mode.ONE_TIME : Mode.FULL;
    return new TestGroup(this, name, `${position}-cluster-c-${name}`, mode);
  }

  helm(...args: string[]): Promise<string> {
    const env = { HOME: this.directory, KUBECONFIG: `${this.directory}/kubeconfig` };
    return runProgram("helm", args, { env });
  }

  async helmUpgrade(namespace: string, version: string): Promise<void> {
    const archive = `${this.directory}/app-${version}.tgz`;
    let isOver = false;
    const upgrade = this.helm(
      "upgrade",
      "-i",
      "app",
      archive,
      "-n",
      namespace,
      "--create-namespace",
    );
    upgrade.catch(() => {}).finally(() => isOver = true);
    await within(DEADLINE_MS, "helm ends", () => this.finishJobs().then(() => isOver));
    await upgrade;
  }

  async render(namespace: string, version: string): Promise<string> {
    const archive = `${this.directory}/app-${version}.tgz`;
    const text = this.#rendered.get(version) ?? await renderChart({
      digest: `sha256:${createHash("sha256").update(await Deno.readFile(archive)).digest("hex")}`,
      release: "app",
      namespace: "placeholder",
      createNamespace: true,
      kubernetesVersion: "1.34.1",
      valueTexts: [],
    }, archive);
    this.#rendered.set(version, text);
    return text.replaceAll("placeholder", namespace);
  }

  async #get(path: string): Promise<string> {
    return (await this.caller.call(this.target, { method: "GET", target: path })).text;
  }

  async job(namespace: string, name: string) {
    return JSON.parse(await this.#get(`/apis/batch/v1/namespaces/${namespace}/jobs/${name}`));
  }

  /** The objects of a namespace, such as `jobs/migrate`. */
  async list(namespace: string): Promise<string[]> {
    const names: string[] = [];
    for (const kind of ["configmaps", "serviceaccounts", "jobs"]) {
      const api = kind === "jobs" ? "apis/batch" : "api";
      const { items } = parseTree(await this.#get(`/${api}/v1/namespaces/${namespace}/${kind}`));
      names.push(...asTrees(items).map((each) => `${kind}/${valueAt(each, "metadata", "name")}`));
    }
    return names;
  }

  /** Ends every Job that runs, and notes its version and the chart's ConfigMaps that it saw. */
  async finishJobs(): Promise<void> {
    for (const each of asTrees(parseTree(await this.#get("/apis/batch/v1/jobs")).items)) {
      if (valueAt(each, "status", "conditions") !== undefined) continue;
      const [name = "", namespace = ""] = ["name", "namespace"]
        .map((key) => asText(valueAt(each, "metadata", key)));
      const seen = (await this.list(namespace)).flatMap((each) => /settings.*/.exec(each) ?? []);
      const [container] = asTrees(valueAt(each, "spec", "template", "spec", "containers"));
      const line = [asText(container?.image).replace("a", name), ...seen].join(" after ");
      this.#finished.set(namespace, [...this.#finished.get(namespace) ?? [], line]);
      const startTime = new Date().toISOString();
      const conditions = (...types: string[]) => types.map((type) => ({ type, status: "True" }));
      const status = this.failing.has(name)
        ? { conditions: conditions("FailureTarget", "Failed") }
        : { conditions: conditions("SuccessCriteriaMet", "Complete"), completionTime: startTime };
      const reply = await this.caller.call(this.target, {
        method: "PATCH",
        target: `/apis/batch/v1/namespaces/${namespace}/jobs/${name}/status`,
        headers: { "content-type": "application/merge-patch+json" },
        body: JSON.stringify({ status: { startTime, ...status } }),
      });
      if (reply.status !== 200) throw new Error(reply.text);
    }
  }

  /** The Jobs that have run in a namespace since the last call. */
  takeJobs(namespace: string): string[] {
    return this.#finished.get(namespace)?.splice(0) ?? [];
  }
}

/** Starts etcd and an API server, and packages the chart. */
export async function startHookCluster(): Promise<HookCluster> {
  await using cleanup = new AsyncDisposableStack();
  const directory = await Deno.makeTempDir();
  cleanup.defer(() => Deno.remove(directory, { recursive: true }));
  const etcd = await startEtcd({ dataDirectory: `${directory}/etcd` });
  cleanup.defer(() => etcd.close());
  const ca = await createCa({ kind: "ecdsa-p256", nowMs: Date.now(), organization: "kubernetes" });
  const { child, port } = await startApiServer(directory, etcd.endpoint, ca);
  cleanup.defer(async () => void await endChild(child, "SIGKILL"));
  const caller = createKubernetesCaller({
    net: { dial: (hostname, port) => dialTcp({ hostname, port }) },
    clock: systemClock,
    issueClientCertificate: async (_, options) => {
      const { crt, key } = await issueKubernetesAdminCertificate(ca, options);
      return { crt, key: new Secret(key) };
    },
  });
  cleanup.defer(() => caller.close());
  const authority = { crt: ca.crt, key: new Secret(ca.key) };
  const target = { cluster: "c", endpoints: [`127.0.0.1:${port}`], authority };
  await writeKubeconfig(`${directory}/kubeconfig`, port, ca);
  const files = {
    "Chart.yaml": "apiVersion: v2\nname: app\nversion: 0.0.0\n",
    ...Object.fromEntries(TEMPLATES.map((text, index) => [`templates/${index}.yaml`, text])),
  };
  for (const [name, text] of Object.entries(files)) {
    await Deno.mkdir(dirname(`${directory}/app/${name}`), { recursive: true });
    await Deno.writeTextFile(`${directory}/app/${name}`, text);
  }
  for (const version of ["1.0.0", "2.0.0"]) {
    const args = ["package", `${directory}/app`, "--version", version, "-d", directory];
    await runProgram("helm", args, { env: { HOME: directory } });
  }
  await within(
    DEADLINE_MS,
    "the API server is ready",
    () =>
      caller.call(target, { method: "GET", target: "/api/v1/namespaces/kube-system" })
        .then(({ status }) => status === 200, () => false),
  );
  return new HookCluster(directory, caller, target, cleanup.move());
}
