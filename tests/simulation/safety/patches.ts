// SPDX-License-Identifier: AGPL-3.0-or-later

/** The user's commands that change config patches, and the patches that the user wants. @module */

import type { Program } from "../../../lab/kubernetes/flags.ts";
import { peekResource } from "../../../lib/cosi/typed.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import { LABEL_CLUSTER, LABEL_MACHINE_SET } from "../../../resources/labels.ts";
import { put } from "../../../server/changes/testing.ts";
import { INITIAL_SETTINGS, parsedFlagOf, type Settings } from "../config.ts";
import type { Client } from "../server/client.ts";
import { renderPatches, VERBOSE_FLAG } from "../world/configs.ts";
import type { Machine } from "../world/machine.ts";
import { CLUSTER, setOf, UNSEEN_MS, type World } from "../world/world.ts";

/** A ConfigPatch as the user writes it. */
interface Patch {
  readonly id: string;
  readonly labels: Record<string, string>;
  readonly spec: { readonly data: string };
}

function isBad(flag: string): boolean {
  return flag.includes("no-such-value") || flag === VERBOSE_FLAG;
}

/** The patches of the cluster. */
export class Patches {
  readonly #world: World;
  readonly #client: Client;
  #settings = INITIAL_SETTINGS;
  #texts = renderPatches(INITIAL_SETTINGS);
  /** When each earlier text was replaced. */
  readonly #replacedMs = new Map<string, number>();
  /** The texts that the user has taken back. */
  readonly #undoneTexts = new Set<string>();
  /** The settings from which each text was rendered. */
  readonly #sources = new Map(this.#texts.map((text) => [text, INITIAL_SETTINGS]));
  /** The settings before the last mistake. */
  #good = INITIAL_SETTINGS;
  #isUndoing = false;
  #serial = 0;

  constructor(world: World, client: Client) {
    this.#world = world;
    this.#client = client;
  }

  get hasMistake(): boolean {
    return Object.values(this.#settings.flags).some(isBad);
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

  /** Whether the machine still has a change that the user has taken back. */
  isRevertDue({ config }: Pick<Machine, "config">): boolean {
    const outdated = config?.patches.filter((text) => !this.#texts.includes(text)) ?? [];
    const undoing = this.#isUndoing ? this.#listUnstored() : [];
    return outdated.some((text) => this.#undoneTexts.has(text)) ||
      undoing.some((text) => config?.patches.includes(text));
  }

  /** The texts that an undo has replaced. It can reach a machine before its command has ended. */
  #listUnstored(): string[] {
    return this.resources.flatMap(({ id, spec: { data } }) =>
      peekResource(this.#world.state, ConfigPatch, id)?.spec.data === data ? [] : data
    );
  }

  /** Whether the user wants this text, or did when a call that arrives now was sent. */
  isWanted(text: string): boolean {
    return this.#isUndoing || this.#texts.includes(text) ||
      this.#world.nowMs - (this.#replacedMs.get(text) ?? 0) <= UNSEEN_MS;
  }

  /** Changes a setting: `udev` reboots, a flag restarts its component, and the others do neither. */
  async change(kind: "udev" | "sysctl" | "label" | Program): Promise<void> {
    const number = ++this.#serial;
    const flag = kind === "etcd" ? `snapshot-count: ${20_000 + number}` : `v: ${number}`;
    const changed = kind === "udev" || kind === "sysctl" || kind === "label"
      ? { [kind]: number }
      : { flags: { ...this.#settings.flags, [kind]: flag } };
    this.#world.command(kind === "udev" ? "patch with a reboot" : "patch", kind);
    await this.#publish({ ...this.#settings, ...changed });
  }

  breakComponent(program: Program, reboots: boolean): Promise<void> {
    return this.#makeMistake(
      program,
      `${parsedFlagOf(program)}: no-such-value-${++this.#serial}`,
      reboots,
    );
  }

  /** Sets a flag that passes the health gate, and breaks a kubelet at `Machine.fillLogs`. */
  breakKubeletsLater(): Promise<void> {
    return this.#makeMistake("kubelet", VERBOSE_FLAG, false);
  }

  async #makeMistake(program: Program, flag: string, reboots: boolean): Promise<void> {
    if (this.hasMistake) return;
    this.#world.command(reboots ? "bad patch with a reboot" : "bad patch", `${program} ${flag}`);
    this.#world.hasHadFault = true;
    const { udev, flags } = this.#good = this.#settings;
    await this.#publish({
      ...this.#settings,
      udev: reboots ? -this.#serial : udev,
      flags: { ...flags, [program]: flag },
    });
  }

  /** Corrects the patches. */
  async revert(): Promise<void> {
    if (!this.hasMistake) return;
    this.#world.command("revert");
    const { udev, flags } = this.#settings;
    for (const [text, source] of this.#sources) {
      if (Object.values(source.flags).some(isBad)) this.#undoneTexts.add(text);
    }
    const corrected = Object.entries(flags).map(([program, flag]) => [
      program,
      isBad(flag) ? this.#good.flags[program as Program] : flag,
    ]);
    // Up to Talos 1.14, a machine reads the flags of etcd only when it boots.
    const next = udev < 0 ? this.#good.udev : isBad(flags.etcd) ? ++this.#serial : udev;
    await this.#publish({ ...this.#settings, udev: next, flags: Object.fromEntries(corrected) });
  }

  /** Runs a command that may return a patch to an earlier text, and reads the result. */
  async undoWith(command: () => Promise<boolean>): Promise<boolean> {
    const before = this.#texts;
    this.#isUndoing = true;
    const isAccepted = await command();
    this.#isUndoing = false;
    const [ofAll = this.#settings, ofControlPlanes = this.#settings] = this.resources.map((
      { id },
    ) => this.#sources.get(peekResource(this.#world.state, ConfigPatch, id)?.spec.data ?? ""));
    this.#want({ ...ofAll, flags: { ...ofControlPlanes.flags, kubelet: ofAll.flags.kubelet } });
    for (const text of before.filter((each) => !this.#texts.includes(each))) {
      this.#undoneTexts.add(text);
      this.#replacedMs.set(text, this.#world.nowMs);
    }
    return isAccepted;
  }

  /** The result returns to the present patches. */
  checkpoint(): () => void {
    const [settings, good] = [this.#settings, this.#good];
    return () => {
      this.#good = good;
      this.#want(settings);
    };
  }

  #want(settings: Settings): void {
    this.#settings = settings;
    this.#texts = renderPatches(settings);
    for (const text of this.#texts) this.#sources.getOrInsert(text, settings);
  }

  async #publish(settings: Settings): Promise<void> {
    const [rewind, before] = [this.checkpoint(), this.#texts];
    for (const text of before) this.#replacedMs.set(text, Infinity);
    this.#want(settings);
    const changes = this.resources.map(({ id, ...content }) => put(ConfigPatch, id, content));
    if (!await this.#client.apply(() => changes)) rewind();
    for (const text of before) this.#replacedMs.set(text, this.#world.nowMs);
  }
}
