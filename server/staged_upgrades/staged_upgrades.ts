// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Stores the staged upgrades of a server, and reconciles those that have not ended.
 *
 * It runs outside the engine, because it writes as a client does. Requests and reconciliations take
 * turns, so no step starts after a pause was acknowledged, and no cluster gets two owners.
 *
 * @module
 */

import { createHash } from "node:crypto";
import { clone, create, equals } from "@bufbuild/protobuf";
import type { Principal } from "../../access/permissions/principal.ts";
import { CodedError, codeOf, formatError } from "../../base/errors.ts";
import { createKeyedLock } from "../../base/keyed_lock.ts";
import type { Logger } from "../../base/log.ts";
import { sh } from "../../base/shell.ts";
import { listResources, peekResource, putResource, removeResource } from "../../cosi/typed.ts";
import {
  type CreateStagedUpgradeRequest,
  type StagedCluster,
  StagedCluster_State as State,
  StagedUpgradeSettingsSchema,
  type StagedUpgradeSpec,
  StagedUpgradeSpec_Phase as Phase,
  StagedUpgradeStep_Kind as Kind,
} from "../../proto/gen/batuta/staged_upgrade_pb.ts";
import { StagedUpgradeReason } from "../../resources/reasons/staged_upgrade.ts";
import {
  hasEnded,
  ownsCluster,
  StagedUpgrade,
} from "../../resources/staged_upgrades/staged_upgrade.ts";
import { clustersIn, phaseWordOf } from "../../resources/staged_upgrades/summary.ts";
import { OfferedTalosVersion } from "../../resources/talos/talos_version.ts";
import { setReason, setState } from "./cluster_progress.ts";
import type { Control } from "./controls.ts";
import { observeCluster } from "./observation.ts";
import { createPathFinder, type FindPath, planStagedUpgrade } from "./plan.ts";
import { advanceUpgrade } from "./progress.ts";
import { mayRead, selectClusters } from "./selection.ts";
import { invalid, readSettings } from "./settings.ts";
import { type StepOptions, StepRunner } from "./steps.ts";

/** A staged upgrade and its name. */
export interface NamedUpgrade {
  readonly name: string;
  readonly spec: StagedUpgradeSpec;
}

const ROUND_MS = 1_000;
const IDLE_MS = 3_600_000;
const KEPT_ENDED = 50;
const NO_SETTINGS = create(StagedUpgradeSettingsSchema);

/** The error codes with which a step is refused. Other errors are retried. */
const REFUSALS = ["invalidArgument", "failedPrecondition", "permissionDenied", "unauthenticated"];

/** The staged upgrades of a server. */
export class StagedUpgrades {
  readonly #options: StepOptions & { readonly log: Logger };
  readonly #steps: StepRunner;
  readonly #turns = createKeyedLock(1);
  /** When the server started, for each staged upgrade that it found. */
  readonly #restartedMs = new Map<string, number>();
  #wake = new AbortController();

  constructor(options: StepOptions & { readonly log: Logger }) {
    this.#options = options;
    this.#steps = new StepRunner(options);
  }

  /** Records the steps that began before a restart. Must finish before clients can write. */
  async recover(): Promise<void> {
    for (const { name } of this.#active()) this.#restartedMs.set(name, this.#options.clock.nowMs());
    await this.reconcile();
  }

  /** Reconciles once a second while a staged upgrade is active, until the server stops. */
  async run(): Promise<void> {
    const { clock, signal } = this.#options;
    signal.addEventListener("abort", () => this.#wake.abort(), { once: true });
    while (!signal.aborted) {
      this.#wake = new AbortController();
      await this.reconcile();
      await clock.sleep(this.#active().length > 0 ? ROUND_MS : IDLE_MS, this.#wake.signal);
    }
    await this.#steps.ended();
  }

  /** Advances every active staged upgrade once. */
  async reconcile(): Promise<void> {
    const { log, signal } = this.#options;
    for (const { name } of this.#active()) {
      await this.#turns("", () => this.#advance(name)).catch((error) => {
        if (!signal.aborted) log.warn("failed to reconcile a staged upgrade", { id: name, error });
      });
    }
  }

  /** The staged upgrades whose clusters the principal may all read, newest first. */
  list(principal: Principal): NamedUpgrade[] {
    const { authorizer } = this.#options;
    if (mayRead(authorizer, principal)) return this.#all();
    return this.#all().filter(({ spec }) =>
      spec.clusters.every(({ name }) => mayRead(authorizer, principal, name))
    );
  }

  /** One staged upgrade of {@linkcode list}. Throws `notFound`. */
  get(name: string, principal: Principal): NamedUpgrade {
    const found = this.list(principal).find((each) => each.name === name.trim().toLowerCase());
    if (found !== undefined) return found;
    throw new CodedError(
      "notFound",
      `There is no staged upgrade ${
        JSON.stringify(name.slice(0, 64))
      }; see "batuta ctl fleet list"`,
    );
  }

  /** Plans a staged upgrade, and starts it unless it is a dry run or has nothing to do. */
  create(
    request: CreateStagedUpgradeRequest,
    principal: Principal,
  ): Promise<{ readonly upgrade: NamedUpgrade; readonly fingerprint: string }> {
    const { state, clock } = this.#options;
    return this.#turns("", async () => {
      const createdMs = clock.nowMs();
      const offers = listResources(state, OfferedTalosVersion);
      const settings = readSettings(request.settings ?? NO_SETTINGS, offers);
      const selected = selectClusters(this.#options, settings, principal, createdMs);
      const plan = planStagedUpgrade(settings, selected, createPathFinder(offers, settings));
      const spec = { ...plan, createdMs, account: principal.identity, userId: principal.userId };
      setReason(spec, StagedUpgradeReason.StagedUpgradeInProgress("starting"));
      const upgrade = { name: this.#nameFor(request.name), spec };
      this.#checkOwners(spec);
      const fingerprint = fingerprintOf(spec);
      if (request.fingerprint !== "" && request.fingerprint !== fingerprint) {
        const text = "Cannot start the staged upgrade: its plan has changed; review the new plan";
        throw new CodedError("aborted", text);
      }
      if (request.dryRun || spec.waves.length === 0) return { upgrade, fingerprint };
      for (const { name } of this.#all().filter(({ spec }) => hasEnded(spec)).slice(KEPT_ENDED)) {
        await removeResource(state, StagedUpgrade, name);
        this.#restartedMs.delete(name);
      }
      await this.#store(upgrade);
      this.#wake.abort();
      return { upgrade, fingerprint };
    });
  }

  /** Changes a staged upgrade for a principal that may upgrade all its clusters. */
  control(given: string, principal: Principal, change: Control): Promise<NamedUpgrade> {
    const { authorizer, clock } = this.#options;
    return this.#turns("", async () => {
      const { name, spec: stored } = this.get(given, principal);
      for (const cluster of stored.clusters.filter(({ wave }) => wave >= 0)) {
        authorizer.require(principal, "Operator", cluster.name);
      }
      if (hasEnded(stored)) {
        const text = `Cannot change staged upgrade "${name}": it is ${phaseWordOf(stored)}`;
        throw new CodedError("failedPrecondition", text);
      }
      const spec = clone(StagedUpgrade.schema, stored);
      change(spec, { ...principal, nowMs: clock.nowMs() });
      await this.#store({ name, spec });
      this.#wake.abort();
      return { name, spec };
    });
  }

  #all(): NamedUpgrade[] {
    return listResources(this.#options.state, StagedUpgrade)
      .map(({ metadata, spec }) => ({ name: metadata.id, spec }))
      .sort((a, b) => b.spec.createdMs - a.spec.createdMs);
  }

  #active(): NamedUpgrade[] {
    return this.#all().filter(({ spec }) => !hasEnded(spec));
  }

  #store({ name, spec }: NamedUpgrade): Promise<void> {
    return putResource(this.#options.state, StagedUpgrade, { id: name, spec });
  }

  #nameFor(given: string): string {
    const names = this.#all().map(({ name }) => name);
    const numbers = names.map((name) => Number(/^upgrade-(\d{1,15})$/.exec(name)?.[1] ?? 0));
    const name = given.trim().toLowerCase() || `upgrade-${Math.max(0, ...numbers) + 1}`;
    if (!/^[a-z\d][a-z\d.-]{0,62}$/.test(name)) {
      const text = JSON.stringify(name.slice(0, 64));
      throw invalid(`its name must be up to 63 letters, digits, "." and "-": got ${text}`);
    }
    if (!names.includes(name)) return name;
    throw new CodedError("alreadyExists", `Staged upgrade "${name}" exists; choose another name`);
  }

  #checkOwners(spec: StagedUpgradeSpec): void {
    for (const other of this.#active()) {
      const taken = clustersIn(spec, State.PENDING).find(({ name }) =>
        ownsCluster(other.spec, name)
      );
      if (taken === undefined) continue;
      throw new CodedError(
        "failedPrecondition",
        `Cannot upgrade cluster "${taken.name}": it belongs to staged upgrade "${other.name}"; ` +
          `wait until that ends, or run "${sh`batuta ctl fleet abort ${other.name}`}"`,
      );
    }
  }

  async #advance(name: string): Promise<void> {
    const { state, clock, log, signal } = this.#options;
    const stored = peekResource(state, StagedUpgrade, name)?.spec;
    if (stored === undefined || hasEnded(stored) || signal.aborted) return;
    const [nowMs, { settings = NO_SETTINGS }] = [clock.nowMs(), stored];
    let findPath: FindPath | undefined;
    const { spec, due } = advanceUpgrade(stored, {
      settings,
      nowMs,
      restartedMs: this.#restartedMs.get(name) ?? 0,
      observe: (cluster) => observeCluster(state, cluster, nowMs),
      manifests: (cluster) => this.#steps.manifestsOf(cluster),
      findPath: (from) =>
        (findPath ??= createPathFinder(listResources(state, OfferedTalosVersion), settings))(from),
    });
    await Promise.all(due.map((cluster) => this.#startStep({ name, spec }, cluster, nowMs)));
    if (equals(StagedUpgrade.schema, stored, spec)) return;
    await this.#store({ name, spec });
    if (spec.phase === stored.phase) return;
    const fields = { id: name, reason: spec.message };
    if (spec.phase === Phase.FAILED) log.warn("staged upgrade stopped", fields);
    else log.info("staged upgrade completed", fields);
  }

  async #startStep(
    { name, spec }: NamedUpgrade,
    cluster: StagedCluster,
    nowMs: number,
  ): Promise<void> {
    try {
      await this.#steps.start(name, spec, cluster);
      if (cluster.steps[cluster.step]?.kind === Kind.VERSIONS) cluster.stepStartedMs = nowMs;
    } catch (error) {
      const text = formatError(error);
      if (REFUSALS.includes(codeOf(error) ?? "")) {
        setState(cluster, State.FAILED, nowMs, StagedUpgradeReason.ClusterUpgradeFailed(text));
      } else if (codeOf(error) !== "conflict") {
        setReason(cluster, StagedUpgradeReason.StagedUpgradeWaitsForCluster(text));
      }
    }
  }
}

/** Identifies the clusters, waves and steps of a plan. */
function fingerprintOf({ clusters }: StagedUpgradeSpec): string {
  const plan = clusters.map(({ name, wave, steps }) => [name, wave, steps]);
  return createHash("sha256").update(JSON.stringify(plan)).digest("hex").slice(0, 16);
}
