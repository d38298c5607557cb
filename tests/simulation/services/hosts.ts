// SPDX-License-Identifier: AGPL-3.0-or-later

/** Simulated hosts with files and daemons, and the oracle, which reads nothing else. @module */

import type { RoleRecord } from "../../../soulstack/soul/roles/owed_work.ts";
import type { Part } from "./service.ts";

/** A daemon with this configuration exits, although the command that starts it succeeds. */
export const BAD_VERSION = "bad";

export class Hosts {
  /** Values by `KIND SUBJECT HOST`. The kinds are file, built, running, published, pause and drain. */
  readonly facts = new Map<string, string>();
  /** The records of roles on all hosts, whose names differ by host. */
  readonly records = new Map<string, RoleRecord>();
  /** The most members on which a daemon was down at once. */
  readonly #mostDown = new Map<string, number>();
  readonly #down = new Set<string>();

  constructor(readonly members: readonly string[]) {}

  /** Does the first half of a command, which is all that happens if the command then fails. */
  begin(host: string, verb: string, [daemon = ""]: readonly string[]): void {
    if (!["stop", "restart", "deploy"].includes(verb)) return;
    if (this.facts.delete(`running ${daemon} ${host}`)) this.#down.add(`${daemon} ${host}`);
    const count = this.members.filter((sid) => this.#down.has(`${daemon} ${sid}`)).length;
    this.#mostDown.set(daemon, Math.max(count, this.#mostDown.get(daemon) ?? 0));
  }

  complete(host: string, verb: string, [subject = "", value]: readonly string[]): void {
    const [{ facts }, own] = [this, `${subject} ${host}`];
    const copy = (from: string, to: string) =>
      facts.set(`${to} ${own}`, facts.get(`${from} ${own}`) ?? "nothing");
    if (verb === "write") facts.set(`file ${own}`, value ?? "");
    else if (verb === "build") copy("file", "built");
    else if (verb === "pause" || verb === "drain") facts.set(`${verb} ${subject} ${value}`, host);
    else if (verb === "resume" || verb === "enable") {
      const key = `${verb === "resume" ? "pause" : "drain"} ${subject} ${value}`;
      if (facts.get(key) === host) facts.delete(key);
    } else if (verb === "publish") this.#publish(subject, value);
    else if (verb !== "stop" && !facts.has(`running ${own}`)) {
      copy(verb === "deploy" ? "built" : "file", "running");
      if (facts.get(`running ${own}`) === BAD_VERSION) facts.delete(`running ${own}`);
      else this.#down.delete(own);
    }
  }

  #publish(part: string, only: string | undefined): void {
    for (const [key, value] of [...this.facts]) {
      if (!key.startsWith(`file ${part}_`) || only && !key.endsWith(` ${only}`)) continue;
      this.facts.set(key.replace("file", "published"), value);
    }
  }

  /** Lists the daemons that were ever down on more members than `serial` and batches allow. */
  listOutages(parts: readonly Part[], batchSize = Infinity): string[] {
    return parts.flatMap(({ daemons, serial = Infinity }) => {
      const wave = serial === "50%" ? Math.ceil(this.members.length / 2) : serial;
      const allowed = Math.min(wave, batchSize);
      return daemons.filter((each) => (this.#mostDown.get(each) ?? 0) > allowed)
        .map((each) => `outage: ${each} was down on more than ${allowed} members`);
    });
  }

  /** Lists the work that was begun and not finished, except for some hosts, parts and daemons. */
  listUnfinished(parts: readonly Part[], leftOut: readonly string[]): string[] {
    return [...this.facts].flatMap(([key, value]) => {
      const [kind, daemon = "", host = ""] = key.split(" ");
      if (leftOut.includes(daemon) || leftOut.includes(host)) return [];
      if (kind === "pause" || kind === "drain") return `unfinished: ${key} was not undone`;
      if (kind !== "file") return [];
      const { publish } = parts.find(({ daemons }) => daemons.includes(daemon)) ?? {};
      return ["running", ...publish ? ["published"] : []]
        .map((copy) => `${copy} ${daemon} ${host}`).filter((copy) => this.facts.get(copy) !== value)
        .map((copy) => `unfinished: ${copy} is ${this.facts.get(copy)}, but its file has ${value}`);
    });
  }

  listDifferences({ facts: wanted }: Hosts): string[] {
    return [...new Set([...this.facts.keys(), ...wanted.keys()])]
      .filter((key) => this.facts.get(key) !== wanted.get(key))
      .map((key) => `differs: ${key} is ${this.facts.get(key)}, without faults ${wanted.get(key)}`);
  }
}
