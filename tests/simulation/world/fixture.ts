// SPDX-License-Identifier: AGPL-3.0-or-later

/** The cluster of a drill, and the actions that stage an incident in it. docs/internals/drills.md lists them. @module */

import { ctl } from "../../../lib/base/shell.ts";
import { splitWords } from "../../../soulstack/hosts/ini.ts";
import { OfferedTalosVersion } from "../../../resources/talos/talos_version.ts";
import { KubernetesHealthCheck } from "../../../resources/kubernetes/health_check.ts";
import { SETTINGS } from "../../../resources/cluster/settings.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import type { ManualStep } from "../../../resources/reasons/remedy.ts";
import { deployApplications, type SimulatedApplications } from "../applications/deployment.ts";
import { type Answer, type CtlResult, runCtl } from "../cli/ctl.ts";
import type { Call } from "./calls.ts";
import { type ClusterOptions, LAYOUT, plugIn, startCluster } from "./cluster.ts";
import { HookJobs, HOOKS } from "./hook_jobs.ts";
import { NEXT } from "../rollouts/operations.ts";
import { MINUTE_MS, type RolloutSite } from "./site.ts";
import { IN_CLUSTER } from "./user.ts";
import { parseConfig } from "./configs.ts";
import type { Machine } from "./machine.ts";
import { BAD_RELEASES, CRASHING, REFUSED, UNHEALTHY } from "./versions.ts";
import { CLUSTER, JOB, type World } from "./world.ts";
import { Repository } from "./repository.ts";
import { Losses } from "./losses.ts";

/** The cluster with which a drill starts. */
export interface FixtureOptions extends Omit<ClusterOptions, "prepare"> {
  /** The number of free machines. */
  readonly spares?: number;
}

/** Every other version of the drills is an upgrade from this one. */
const FIRST_TALOS = "1.13.0";

/** Starts a healthy cluster. */
export async function startFixture({ spares = 2, ...options }: FixtureOptions): Promise<Fixture> {
  const prepared = Promise.withResolvers<Fixture>();
  const prepare = (site: RolloutSite): void => prepared.resolve(new Fixture(site, spares));
  const site = await startCluster({
    workers: 3,
    talos: FIRST_TALOS,
    ...options,
    prepare,
  });
  await site.publishCatalogue();
  const badReleases = Object.values(BAD_RELEASES).map((patch) => `1.35${patch}`);
  const compatibleKubernetesVersions = [LAYOUT.kubernetes, NEXT.kubernetes, ...badReleases];
  for (const version of [FIRST_TALOS, NEXT.talos, CRASHING, REFUSED, UNHEALTHY]) {
    await site.user.put(OfferedTalosVersion, version, {
      spec: { version, compatibleKubernetesVersions },
    });
  }
  return await prepared.promise;
}

/** Machines are named `cp-1`, `worker-1`, `spare-1` and so on. */
export class Fixture implements AsyncDisposable {
  readonly site: RolloutSite;
  readonly world: World;
  readonly losses: Losses;
  /** The number of machines that a healthy cluster has. */
  readonly size: { controlPlanes: number; workers: number };
  /** The manual steps that the operator cannot take. */
  readonly impossible = new Set<ManualStep>();
  /** The manual steps for faults that a drill has made itself. Each returns whether it was possible. */
  readonly repairs = new Map<ManualStep, () => boolean>();
  /** The conditions that each machine must meet in the end, by their descriptions. */
  readonly goals = new Map<string, (machine: Machine) => boolean>();
  /** The reason codes that `explain` may still lead with in the end, because the operator wants that wait. */
  readonly intended = new Set<string>();
  /** The operator interrupts a command that waits for longer. */
  commandTimeoutMinutes = 5;
  hooks: HookJobs | undefined;
  /** The user's repository, which manages the cluster once it has adopted it. */
  readonly repository: Repository = new Repository(this);
  #spares = 0;

  constructor(site: RolloutSite, spares: number) {
    const { world, controlPlanes, workers } = site;
    this.site = site;
    this.world = world;
    this.size = { controlPlanes: controlPlanes.length, workers: workers.length };
    site.judge = this.losses = new Losses(world, site.calls);
    site.serveCli();
    while (this.#spares < spares) this.addSpare();
  }

  machine(name: string): Machine {
    return this.world.machine(name);
  }

  /** Runs a command without adding it to the timeline. */
  async runQuietly(args: readonly string[], answer?: Answer): Promise<CtlResult> {
    const { services } = await this.site.user.client.connect();
    return await runCtl(
      { services, clock: this.world.clock, step: () => this.site.step() },
      args,
      this.commandTimeoutMinutes * MINUTE_MS,
      answer,
    );
  }

  /** Runs a command, which may fail. */
  async run(args: readonly string[], answer?: Answer): Promise<CtlResult> {
    this.world.command(`$ ${ctl(...args)}`);
    const result = await this.runQuietly(args, answer);
    this.world.note(`the command has ${result.outcome}:\n${result.output}`);
    return result;
  }

  /** Runs the words after `batuta ctl`, which may fail. The word `FILE` names a file with this text. */
  async attempt(line: string, file = ""): Promise<CtlResult> {
    using cleanup = new DisposableStack();
    const path = cleanup.adopt(Deno.makeTempFileSync({ suffix: ".yaml" }), Deno.removeSync);
    Deno.writeTextFileSync(path, file);
    return await this.run(splitWords(line).map((word) => word === "FILE" ? path : word));
  }

  /** The output of a command that must succeed. */
  async ctl(line: string, file = ""): Promise<string> {
    const { outcome, output } = await this.attempt(line, file);
    this.site.expect(
      `the staging runs "${line}": ${output.trim().split("\n").at(-1)}`,
      outcome === "succeeded",
    );
    return output;
  }

  /** The output of a command that must fail. */
  async refused(line: string, file = ""): Promise<string> {
    const { outcome, output } = await this.attempt(line, file);
    this.site.expect(`"${line}" fails`, outcome === "failed");
    return output;
  }

  /** Creates a patch for the whole cluster. */
  async patch(name: string, yaml: string, options = ""): Promise<void> {
    await this.ctl(`patch create ${name} --cluster ${CLUSTER} --file FILE ${options}`, yaml);
  }

  /** Starts the removal of a machine, after which the cluster is smaller. */
  async remove(name: string): Promise<void> {
    const { id, isControlPlane } = this.machine(name);
    this.losses.erasable.add(id);
    this.size[isControlPlane ? "controlPlanes" : "workers"]--;
    await this.ctl(`cluster scale ${CLUSTER} --remove ${name} --no-wait`);
  }

  async wait(minutes: number): Promise<void> {
    await this.site.pass(minutes * MINUTE_MS);
  }

  /** Waits for the next such call to a machine whose name begins like this, and returns the name. */
  async nextCall(action: Call["action"], prefix = ""): Promise<string> {
    const { all, all: { length } } = this.site.calls;
    const find = (): Call | undefined =>
      all.slice(length).find((call) =>
        call.action === action && call.machine.hostname.startsWith(prefix)
      );
    await this.site.until(
      `the staging sees the call "${action}"`,
      () => find() !== undefined,
      20 * MINUTE_MS,
    );
    return find()?.machine.hostname ?? "";
  }

  addSpare(): void {
    plugIn(this.world, FIRST_TALOS).hostname = `spare-${++this.#spares}`;
  }

  #strike(fault: string, names: readonly string[], strike: (machine: Machine) => void): void {
    this.world.fault(fault, names.join(" "));
    for (const name of names) strike(this.machine(name));
  }

  /** The machines stay off until the operator powers them on. */
  powerOff(...names: string[]): void {
    this.#strike("power off", names, (machine) => {
      machine.isSwitchedOff = true;
      machine.cutPower(Infinity);
    });
  }

  /** No physical step brings the machines back. */
  kill(...names: string[]): void {
    this.#strike("dead", names, (machine) => {
      machine.isDead = true;
      machine.cutPower(Infinity);
    });
  }

  /** The machines run, and reach neither the server nor each other. */
  unplug(...names: string[]): void {
    this.#strike(
      "unplugged",
      names,
      (machine) => machine.tunnelCutUntilMs = machine.isolatedUntilMs = Infinity,
    );
  }

  /** The machines reach the server, and no other machine. */
  isolate(...names: string[]): void {
    this.#strike("isolated", names, (machine) => machine.isolatedUntilMs = Infinity);
  }

  /** The kubelets crash until the next boot. */
  crashKubelet(...names: string[]): void {
    this.#strike("crashing kubelet", names, (machine) => {
      machine.isHung = true;
      machine.components?.breakKubelet();
    });
  }

  replaceMainboard(name: string): void {
    this.#strike("new mainboard", [name], (machine) => machine.replaceMainboard());
  }

  /** Somebody runs `talosctl reset`. */
  resetByHand(name: string): void {
    this.#strike("reset by hand", [name], (machine) => machine.reset());
  }

  /** Somebody runs `talosctl edit machineconfig`. */
  editByHand(name: string, edit: (text: string) => string): void {
    const { config } = this.machine(name);
    const text = edit(config?.text ?? "");
    const edited = parseConfig(new TextEncoder().encode(text));
    this.#strike("configuration edited by hand", [name], (machine) => machine.apply(edited));
  }

  /** A PodDisruptionBudget refuses to evict the application from these machines. */
  blockDrain(...names: string[]): void {
    this.#strike("tight PodDisruptionBudget", names, ({ id }) => {
      const node = this.world.nodes.get(id);
      if (node !== undefined) node.isProtected = true;
    });
  }

  /** etcd reaches its quota. The named control planes also have no room for a defragmentation. */
  fillEtcd(...fullDisks: string[]): void {
    const { databases, etcd, nowMs } = this.world;
    databases.fill(etcd.members, nowMs);
    this.#strike(
      "full etcd",
      fullDisks,
      ({ member }) => member && databases.freeBytes.set(member, 0),
    );
  }

  /** Adds a health check that runs a Job. */
  addHealthCheck(result: "passing" | "failing"): Promise<void> {
    this.world.isJobFailing = result === "failing";
    return this.site.user.put(KubernetesHealthCheck, "storage", {
      spec: { job: JOB },
      labels: IN_CLUSTER,
    });
  }

  /** Adds hooks, one of whose Jobs fails. */
  async addFailingHook(job: "before" | "after"): Promise<void> {
    await this.site.stopServer();
    this.hooks = new HookJobs(this.site);
    this.hooks.failing = job === "before" ? "silence" : "expire";
    await this.site.user.edit(Cluster, CLUSTER, {}, { [SETTINGS.hooks.key]: HOOKS });
    await this.wait(0.5);
  }

  /** Replaces the one pod of each node with real workloads, whose clients then judge the drains. */
  deployApplications(): Promise<SimulatedApplications> {
    this.losses.judgesDrains = false;
    return deployApplications(this.site);
  }

  async restartServer(): Promise<void> {
    this.world.fault("the server restarts");
    await this.site.stopServer();
  }

  /** Backs up the server. The result restores that backup, which ends each permission to erase. */
  backUpServer(): () => Promise<void> {
    const backup = this.site.backUp();
    return async () => {
      this.world.fault("the server is restored");
      this.losses.erasable.clear();
      await this.site.restore(backup);
      await this.site.publishCatalogue();
    };
  }

  /** The incident is over only when each machine of the cluster also meets this condition. */
  requireInTheEnd(description: string, isMet: (machine: Machine) => boolean): void {
    this.goals.set(description, isMet);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.site[Symbol.asyncDispose]();
  }
}
