// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * After any finished rollout, the cluster survives a power cycle of all machines.
 *
 * All writers make good and bad changes at random while the server is killed. A rollout that stops
 * is reverted, and must then finish. A bad change must never spread to a second machine, unless
 * another bad change has already broken that machine: the server cannot tell a fix from a new fault.
 * A broken machine that fails a probe without a baseline proves nothing, so one canary follows it.
 *
 * @module
 */

import type { RawResource } from "../../../lib/cosi/state/raw_resource.ts";
import { PAUSE_IMAGE } from "../../../lab/images/workload_images.ts";
import { sandboxError } from "../../../lab/kubernetes/containerd.ts";
import { PROBE_KINDS } from "../../../lib/lang/probe_kinds.ts";
import { RiskVerdict } from "../../../proto/gen/batuta/risk_pb.ts";
import { Probe_Result as Result } from "../../../proto/gen/batuta/verification_pb.ts";
import { RestoreCheck } from "../../../resources/backup/restore_check.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import { MachineSetSlots } from "../../../resources/cluster/machine_set_statuses.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import { ConfigVerification } from "../../../resources/config/config_verification.ts";
import { LABEL_CLUSTER, LABEL_CLUSTER_MACHINE } from "../../../resources/labels.ts";
import { ClusterMaintenance } from "../../../resources/maintenance/cluster_maintenance.ts";
import { ClusterRiskStatus, RiskAcknowledgement } from "../../../resources/risk/risk.ts";
import type { SimulationResult } from "../simulation.ts";
import { FATAL_PARAMETER } from "../world/config_effects.ts";
import { type PatchName, Writers } from "./writers.ts";
import type { Ports } from "../server/ports.ts";
import { CLUSTER, setOf, type World } from "../world/world.ts";
import { itemAt } from "./cell.ts";
import { RolloutSite } from "../world/site.ts";

/** A protection that a run can switch off, to show that the invariant depends on it. */
export type Guard = "probes" | "canary reboots" | "rendering check";

/** A rollout that has changed no machine for this long has stopped. */
const STOPPED_MS = 200_000;
/** The virtual time within which a reverted rollout must finish. */
const REST_MS = 3_600_000;

const PATCH_NAMES = [
  "mirror",
  "resolver",
  "containerd",
  "firewall",
  "module",
  "audit",
  "encryption",
  "subnet",
] as const;

/** The values that make a configuration bad. Each bad write has its own. */
const BAD_VALUES = new RegExp(
  String.raw`203\.0\.113\.2\d\d|${FATAL_PARAMETER}=\d+|= true # \d+|title: a\d+|server\d+\.invalid`,
  "g",
);

/** Runs one seed. */
export function simulatePowerCycle(seed: number, rounds = 3): Promise<SimulationResult> {
  return run(seed, undefined, async (life) => {
    const { chance } = life.world;
    await life.begin((["mirror", "module"] as const).filter(() => chance.happens(0.3)));
    for (let round = 0; round < rounds && life.world.problems.length === 0; round++) {
      for (let count = 1 + chance.below(3); count > 0; count--) {
        await life.write();
        await life.steps(chance.pick([0, 1, 5, 15, 40]));
      }
      await life.finish();
    }
  });
}

/** Writes one bad patch, with all guards or without one. */
export function simulateBadPatch(name: PatchName, without?: Guard): Promise<SimulationResult> {
  return run(1, without, async (life) => {
    await life.begin([]);
    await life.writers.patch(name, true, name === "firewall" ? setOf(true) : "");
    await life.finish();
  });
}

/** A bad patch has broken its canary. Then the server is restored, or another bad patch follows. */
export function simulateSecondMistake(mistake: "restore" | "patch"): Promise<SimulationResult> {
  return run(1, undefined, async (life) => {
    const { site, writers } = life;
    await life.begin([]);
    await writers.patch("module", true);
    const backup = site.backUp();
    await life.steps(40);
    site.expect(
      "the canary is broken",
      site.workers.some(({ bootError }) => bootError !== undefined),
    );
    await (mistake === "restore" ? life.restore(backup) : writers.patch("mirror", true));
    await life.finish();
    // A restored server has forgotten the failure, so after the resume it selects one more canary.
    const reached = site.calls.all.filter(({ config }) => config?.text.includes(FATAL_PARAMETER));
    const most = mistake === "restore" ? 2 : 1;
    site.expect(
      `at most ${most} machines get the patch`,
      new Set(reached.map(({ machine }) => machine)).size <= most,
    );
  });
}

async function run(
  seed: number,
  without: Guard | undefined,
  story: (life: Life) => Promise<void>,
): Promise<SimulationResult> {
  await using site = new RolloutSite(seed);
  await story(new Life(site, without));
  return site.resultOf(seed);
}

/** Hides from the health gate whether Talos has rendered the static pods' files. */
function withoutRendering(ports: Ports): Ports {
  const readComponents: Ports["talos"]["readComponents"] = async (...args) => ({
    ...await ports.talos.readComponents(...args),
    podFiles: undefined,
  });
  return { ...ports, talos: { ...ports.talos, readComponents } };
}

class Life {
  readonly writers: Writers;
  readonly world: World;
  #backup: RawResource[] | undefined;
  /** The bad values that a restore has made the server forget. */
  readonly #forgotten = new Set<string>();
  /** The bad values of each machine after the previous step. */
  #previous: string[][] = [];
  /** By machine and bad value that it got without a baseline: whether such a probe has failed. */
  readonly #inconclusive = new Map<string, boolean>();

  constructor(readonly site: RolloutSite, readonly without: Guard | undefined) {
    this.writers = new Writers(site);
    this.world = site.world;
  }

  async begin(own: readonly PatchName[]): Promise<void> {
    const { world, without } = this;
    if (without === "rendering check") this.site.wrapPorts = withoutRendering;
    await this.writers.adopt(own, world.chance.happens(0.5), {
      canaryReboots: without !== "canary reboots",
    });
    const skippedProbes = without === "probes" ? [...PROBE_KINDS] : [];
    await this.site.user.put(ClusterMaintenance, CLUSTER, { spec: { skippedProbes } });
    if (!await this.#rollOut()) world.violate("progress", "the adoption has not finished");
  }

  /** One random writer acts. */
  async write(): Promise<void> {
    const { world, writers } = this;
    const { chance } = world;
    const isBad = () => chance.happens(0.5);
    if (chance.happens(0.3)) this.site.server?.crashAfter(chance.below(300));
    // Nothing tests a change again that only one machine had got before a restore.
    const isRestorable = this.site.list(ConfigPatch).every(({ metadata: { id, labels } }) =>
      !(id.startsWith("bad") && LABEL_CLUSTER_MACHINE in labels)
    );
    if (isRestorable && (this.#backup === undefined || chance.happens(0.3))) {
      this.#backup = this.site.backUp();
    }
    const patch = () =>
      writers.patch(
        chance.pick(PATCH_NAMES),
        isBad(),
        chance.pick([
          "",
          "",
          setOf(true),
          setOf(false),
          itemAt(world.machines, 1).id,
          itemAt(world.machines, -1).id,
        ]),
      );
    await chance.pick([
      patch,
      patch,
      patch,
      () => writers.sync([0, 1].map(() => [chance.pick(PATCH_NAMES), isBad()])),
      () => writers.setSecret(isBad()),
      () => writers.changeSite(isBad()),
      () => writers.moveServer(isBad()),
      () => writers.followChannel(),
      () => this.restore(),
    ])();
  }

  async restore(backup = this.#backup): Promise<void> {
    const { world } = this;
    if (backup === undefined) return;
    world.note("the state is restored");
    for (const value of this.#storedBadValues().flat()) this.#forgotten.add(value);
    await this.site.restore(backup);
  }

  async steps(count: number): Promise<void> {
    for (let step = 0; step < count; step++) {
      await this.site.step();
      await this.#actAsOperator();
      if (this.without === undefined) this.#checkSpread();
    }
  }

  #checkSpread(): void {
    const stored = this.#storedBadValues();
    const ids = this.world.machines.map(({ id }) => id);
    for (const { metadata: { id }, spec: { probes } } of this.site.list(ConfigVerification)) {
      const withoutBaseline = probes.filter(({ baseline }) => baseline === Result.UNKNOWN);
      if (withoutBaseline.length === 0) continue;
      const hasFailed = withoutBaseline.some(({ result }) => result === Result.FAILED);
      const at = ids.indexOf(id);
      for (const value of stored[at] ?? []) {
        const key = `${id} ${value}`;
        const isNew = !this.#previous[at]?.includes(value);
        if (isNew || this.#inconclusive.get(key) === false) this.#inconclusive.set(key, hasFailed);
      }
    }
    const onHealthyMachines = stored.filter((_, at) => !this.#previous[at]?.length).flat();
    this.#previous = stored;
    for (const value of new Set(onHealthyMachines).difference(this.#forgotten)) {
      const reached = ids.filter((id, at) =>
        stored[at]?.includes(value) && !this.#inconclusive.get(`${id} ${value}`)
      );
      if (reached.length > 1) this.world.violate("spread", `${value} has reached two machines`);
    }
  }

  /** Waits for the rollout, reverts it if it stops, and cuts the power. */
  async finish(): Promise<void> {
    const { world } = this;
    const endMs = world.clock.nowMs() + REST_MS;
    while (!await this.#rollOut()) {
      if (world.clock.nowMs() > endMs) {
        return world.violate("progress", "the reverted rollout has not finished");
      }
      await this.writers.revert();
    }
    world.note("the power fails");
    for (const machine of world.machines) machine.cutPower(10_000);
    await this.steps(30);
    for (const problem of this.#findDamage()) {
      world.violate("damage", `after a power cycle, ${problem}`);
    }
  }

  /** Whether the rollout finishes before it stops. */
  async #rollOut(): Promise<boolean> {
    const { world } = this;
    const { clock } = world;
    const startMs = clock.nowMs();
    for (let quiet = 0; quiet < 3; quiet = this.#isFinished() ? quiet + 1 : 0) {
      await this.steps(1);
      const isStopped = clock.nowMs() - Math.max(startMs, world.changedMs) > STOPPED_MS;
      if (isStopped || clock.nowMs() - startMs > REST_MS - this.site.stepMs) return false;
    }
    return true;
  }

  #isFinished(): boolean {
    const { world } = this;
    const version = this.site.list(Cluster)[0]?.spec.talosVersion;
    return this.site.list(ClusterMachineStatus).every(({ spec }) => spec.configUpToDate) &&
      this.site.list(MachineSetSlots).every(({ spec }) => spec.slots.length === 0) &&
      this.site.list(ConfigVerification).length + this.site.list(RestoreCheck).length === 0 &&
      world.machines.every((machine) => machine.version === version);
  }

  /**
   * After a restore, resumes and lifts the cordons that the server has forgotten. Acknowledges every
   * risk that the health gate must also catch.
   */
  async #actAsOperator(): Promise<void> {
    const { world } = this;
    const [{ spec: check } = {}] = this.site.list(RestoreCheck);
    const [maintenance] = this.site.list(ClusterMaintenance);
    if (check?.pending.length === 0 && maintenance?.spec.pause !== undefined) {
      world.note("the user resumes");
      await this.site.user.put(ClusterMaintenance, CLUSTER, {
        spec: { ...maintenance.spec, pause: undefined },
      });
    }
    for (const id of check?.cordoned ?? []) await this.site.user.uncordon(id);
    for (const { id, verdict, message } of this.site.list(ClusterRiskStatus)[0]?.spec.risks ?? []) {
      if (verdict !== RiskVerdict.UNACKNOWLEDGED || /service subnet/.test(message)) continue;
      world.note(`the user acknowledges that ${message}`);
      await this.site.user.put(RiskAcknowledgement, id, {
        spec: {},
        labels: { [LABEL_CLUSTER]: CLUSTER },
      });
    }
  }

  #storedBadValues(): string[][] {
    return this.world.machines.map(({ stored }) => stored?.text.match(BAD_VALUES) ?? []);
  }

  #findDamage(): string[] {
    return this.world.machines.flatMap((machine) => {
      const { id, config, isControlPlane } = machine;
      if (config === undefined) return `${id} has no configuration`;
      const active = config.effects;
      const ports = isControlPlane ? [2380, 10_250] : [10_250];
      const closed = ports.find((port) =>
        this.site.controlPlanes.some((other) => other !== machine && !machine.admits(other, port))
      );
      const damage = !machine.isReachable && "cannot join" ||
        machine.bootError && `does not start: ${machine.bootError}` ||
        closed && `has closed port ${closed}` ||
        isControlPlane && !machine.components?.servesApi && "has no API server" ||
        sandboxError(active.documents) && "starts no pod" ||
        (active.pullError(PAUSE_IMAGE) ?? active.pullError("ghcr.io/a")) && "pulls no image" ||
        active.serviceSubnets.includes("10.112.") && "has another service subnet";
      return damage ? `${id} ${damage}` : [];
    });
  }
}
