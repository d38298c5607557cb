// SPDX-License-Identifier: AGPL-3.0-or-later

/** The user's commands that change config patches, and the patches that the user wants. @module */

import type { Program } from "../../../lab/kubernetes/flags.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import { LABEL_CLUSTER, LABEL_MACHINE_SET } from "../../../resources/labels.ts";
import { put } from "../../../server/changes/testing.ts";
import { INITIAL_SETTINGS, type Settings } from "../config.ts";
import type { Client } from "../server/client.ts";
import { renderPatches, VERBOSE_FLAG } from "../world/configs.ts";
import type { Machine } from "../world/machine.ts";
import { CLUSTER, setOf, UNSEEN_MS, type World } from "../world/world.ts";

/** A flag that breaks a component, on top of the good settings. */
interface Mistake {
  readonly program: Program;
  readonly flag: string;
  readonly reboots: boolean;
}

/** A ConfigPatch as the user writes it. */
interface Patch {
  readonly id: string;
  readonly labels: Record<string, string>;
  readonly spec: { readonly data: string };
}

/** The patches of the cluster. */
export class Patches {
  readonly #world: World;
  readonly #client: Client;
  #settings = INITIAL_SETTINGS;
  #mistake: Mistake | undefined;
  #texts = renderPatches(INITIAL_SETTINGS);
  /** When each earlier text was replaced. */
  readonly #replacedMs = new Map<string, number>();
  /** The flags of the mistakes that the user has taken back. */
  readonly #revertedFlags = new Set<string>();
  #serial = 0;

  constructor(world: World, client: Client) {
    this.#world = world;
    this.#client = client;
  }

  get hasMistake(): boolean {
    return this.#mistake !== undefined;
  }

  get resources(): Patch[] {
    const [ofAll = "", ofControlPlanes = ""] = this.#texts;
    const labels = { [LABEL_CLUSTER]: CLUSTER };
    return [
      { id: CLUSTER, labels, spec: { data: ofAll } },
      {
        id: setOf(true),
        labels: { ...labels, [LABEL_MACHINE_SET]: setOf(true) },
        spec: { data: ofControlPlanes },
      },
    ];
  }

  areAppliedTo({ config }: Machine): boolean {
    return config?.patches.every((text) => this.#texts.includes(text)) ?? false;
  }

  /** Whether the machine still has a mistake that the user has taken back. */
  isRevertDue({ config }: Pick<Machine, "config">): boolean {
    const outdated = config?.patches.filter((text) => !this.#texts.includes(text)) ?? [];
    // A patch quotes the value of a flag.
    return this.#revertedFlags.values().some((flag) =>
      outdated.some((text) => text.replaceAll('"', "").includes(flag))
    );
  }

  /** Whether the user wants this text, or did when a call that arrives now was sent. */
  isWanted(text: string): boolean {
    return this.#texts.includes(text) ||
      this.#world.nowMs - (this.#replacedMs.get(text) ?? 0) <= UNSEEN_MS;
  }

  /** Changes a setting: `udev` reboots, a flag restarts its component, and the others do neither. */
  async change(kind: "udev" | "sysctl" | "label" | Exclude<Program, "etcd">): Promise<void> {
    const number = ++this.#serial;
    const changed = kind === "udev" || kind === "sysctl" || kind === "label"
      ? { [kind]: number }
      : { flags: { ...this.#settings.flags, [kind]: `v: ${number}` } };
    this.#world.command(kind === "udev" ? "patch with a reboot" : "patch", kind);
    await this.#publish({ ...this.#settings, ...changed }, this.#mistake);
  }

  breakComponent(program: Program, reboots: boolean): Promise<void> {
    return this.#makeMistake({ program, flag: `no-such-flag-${++this.#serial}: x`, reboots });
  }

  /** Sets a flag that passes the health gate, and breaks a kubelet at `Machine.fillLogs`. */
  breakKubeletsLater(): Promise<void> {
    return this.#makeMistake({ program: "kubelet", flag: VERBOSE_FLAG, reboots: false });
  }

  async #makeMistake(mistake: Mistake): Promise<void> {
    if (this.hasMistake) return;
    this.#world.command(
      mistake.reboots ? "bad patch with a reboot" : "bad patch",
      `${mistake.program} ${mistake.flag}`,
    );
    this.#world.hasHadFault = true;
    await this.#publish(this.#settings, mistake);
  }

  async revert(): Promise<void> {
    if (this.#mistake === undefined) return;
    this.#revertedFlags.add(this.#mistake.flag);
    this.#world.command("revert");
    await this.#publish(this.#settings, undefined);
  }

  /** The result returns to the present patches. */
  checkpoint(): () => void {
    const [settings, mistake] = [this.#settings, this.#mistake];
    return () => this.#want(settings, mistake);
  }

  #want(settings: Settings, mistake: Mistake | undefined): void {
    [this.#settings, this.#mistake] = [settings, mistake];
    this.#texts = renderPatches({
      ...settings,
      udev: mistake?.reboots ? -1 - settings.udev : settings.udev,
      flags: { ...settings.flags, ...mistake && { [mistake.program]: mistake.flag } },
    });
  }

  async #publish(settings: Settings, mistake: Mistake | undefined): Promise<void> {
    const [rewind, before] = [this.checkpoint(), this.#texts];
    for (const text of before) this.#replacedMs.set(text, Infinity);
    this.#want(settings, mistake);
    const changes = this.resources.map(({ id, ...content }) => put(ConfigPatch, id, content));
    if (!await this.#client.apply(() => changes)) rewind();
    for (const text of before) this.#replacedMs.set(text, this.#world.nowMs);
  }
}
