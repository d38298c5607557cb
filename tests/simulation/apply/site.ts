// SPDX-License-Identifier: AGPL-3.0-or-later

/** A simulated cluster without a server, whose user runs `batuta apply`. The oracle judges each exit. @module */

import type { ApplyOptions } from "../../../cli/apply/ports.ts";
import { limitUnavailable, requireDrains } from "../rollouts/availability.ts";
import { type ClusterOptions, startCluster } from "../world/cluster.ts";
import { parseConfig } from "../world/configs.ts";
import type { RolloutSite } from "../world/site.ts";
import type { ApiObjects } from "./api_objects.ts";
import { type Edit, type Files, proposalOf, withoutServer } from "./files.ts";
import { Boots, listUnfinished, listUnnamed } from "./oracle.ts";
import { ApplyProcess } from "./process.ts";

/** The options of the command, apart from its files. */
export type Flags = Omit<ApplyOptions, "proposal">;

/** Starts a healthy cluster. */
export async function startApplySite(options: ClusterOptions = {}): Promise<ApplySite> {
  const site = await startCluster(options);
  site.downtimeMs = Infinity;
  await site.crash();
  for (const machine of site.world.machines) {
    const text = withoutServer(machine.config?.text ?? "");
    machine.apply(parseConfig(new TextEncoder().encode(text)));
  }
  limitUnavailable(site, 1);
  requireDrains(site, "reboot");
  return new ApplySite(site);
}

export class ApplySite implements AsyncDisposable {
  readonly site: RolloutSite;
  readonly objects: ApiObjects = { lease: undefined, annotations: new Map(), taints: new Map() };
  /** The files that the machines ran at first. */
  readonly original: Files;
  readonly #boots = new Boots();
  readonly #running = new Map<ApplyProcess, { readonly files: Files; readonly flags: Flags }>();
  #count = 0;

  constructor(site: RolloutSite) {
    const { world } = site;
    this.site = site;
    this.original = new Map(world.machines.map((each) => [each, each.config?.text ?? ""]));
    this.#boots.observe(world);
    site.onStep.push(() => {
      this.#boots.observe(world);
      for (const process of this.#running.keys()) process.report();
    });
  }

  /** The first files with these edits. */
  render(...edits: Edit[]): Files {
    return new Map(
      [...this.original].map(([machine, first]) => [
        machine,
        edits.reduce((text, edit) => edit(text, machine), first),
      ]),
    );
  }

  /** Starts `batuta apply --yes`. */
  start(files: Files, flags: Flags = {}): ApplyProcess {
    const identity = `run-${++this.#count}`;
    this.site.world.command(`${identity}: apply`, Object.keys(flags).join(" "));
    const options = { proposal: proposalOf(files), yes: true, ...flags };
    const process = new ApplyProcess(this.site, this.objects, identity, options);
    this.#running.set(process, { files, flags });
    void process.ended.then(() => this.#judge(process));
    return process;
  }

  /** Waits for the end of a process, which must have one of these exit codes if any is given. */
  async ends(process: ApplyProcess, ...codes: number[]): Promise<ApplyProcess> {
    await this.site.until("the command ends", () => !this.#running.has(process));
    this.site.expect(
      `the command exits with ${codes.join(" or ")}, not ${process.exitCode}`,
      codes.length === 0 || codes.includes(process.exitCode ?? NaN),
    );
    return process;
  }

  /** Runs the command, which must exit with this code. */
  apply(files: Files, code: number, flags: Flags = {}): Promise<ApplyProcess> {
    return this.ends(this.start(files, flags), code);
  }

  /** The same, and no machine may be configured, drained or rebooted. */
  async applyInVain(files: Files, code: number, flags: Flags = {}): Promise<ApplyProcess> {
    const { all, all: { length } } = this.site.calls;
    const process = await this.apply(files, code, flags);
    const calls = all.slice(length).filter(({ action }) => action !== "uncordon");
    this.site.expect("no machine gets a call", calls.length === 0);
    return process;
  }

  #judge(process: ApplyProcess): void {
    const { world } = this.site;
    const { files = this.original, flags } = this.#running.get(process) ?? {};
    this.#running.delete(process);
    // What another process does, or a dry run leaves, is not this one's to finish or to name.
    if (process.isKilled || flags?.dryRun || this.#running.size > 0) return;
    if (process.exitCode === 0) {
      for (const fault of listUnfinished(world, this.objects, this.#boots, files)) {
        world.violate("false success", fault);
      }
    } else if (process.points > 0) {
      for (const fault of listUnnamed(world, this.objects, process.lines)) {
        world.violate("leftover", fault);
      }
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const process of this.#running.keys()) process.kill();
    await this.site.pass(60 * this.site.stepMs, () => this.#running.size === 0);
    await this.site[Symbol.asyncDispose]();
  }
}
