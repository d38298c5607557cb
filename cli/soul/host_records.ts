// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Keeps on the operator's machine what a Keeper would store about a host: its pending tasks and its
 * last facts. Each host has its own files, so that runs on different hosts need no lock.
 *
 * @module
 */

import { createHash } from "node:crypto";
import { rmSync } from "node:fs";
import { join } from "node:path";
import type { JsonObject } from "@bufbuild/protobuf";
import { formatError } from "../../lib/base/errors.ts";
import type { RunSpec } from "../../soulstack/destiny/plan/plan.ts";
import type { PendingTasks } from "../../soulstack/destiny/plan/pending.ts";
import { HOST, inHome } from "../platform.ts";
import { replacePrivateFile } from "../replace_file.ts";
import { usageError } from "../usage.ts";

type Kind = "pending" | "facts";

export class HostRecords {
  readonly #folder: string | undefined;
  readonly #addresses: ReadonlyMap<string, string>;
  #hasWarned = false;

  /** With a state file, the records are next to it. */
  constructor(
    what: RunSpec["what"],
    targets: readonly { name: string; address: string }[],
    stateFile: string | undefined,
  ) {
    const home = HOST.variable("XDG_STATE_HOME") ?? inHome(HOST, ".local", "state");
    const owner = "service" in what ? `${what.service.name}.${what.incarnation.name}` : what.name;
    this.#folder = stateFile === undefined
      ? home && join(home, "batuta", "soul", encodeURIComponent(owner))
      : `${stateFile}.hosts`;
    this.#addresses = new Map(targets.map(({ name, address }) => [name, `${name} ${address}`]));
  }

  readPending(sids: readonly string[]): PendingTasks {
    return new Map(sids.map((sid) => [sid, this.#read(sid, "pending") ?? []]));
  }

  storePending(changes: PendingTasks): void {
    for (const [sid, tasks] of changes) this.#write(sid, "pending", tasks[0] && tasks);
  }

  readFacts(sid: string): JsonObject {
    return this.#read(sid, "facts") ?? {};
  }

  storeFacts(sid: string, facts: JsonObject): void {
    const stable = (all: JsonObject) =>
      JSON.stringify(all, (key, value) => key === "available_mb" ? 0 : value);
    if (stable(facts) !== stable(this.readFacts(sid))) this.#write(sid, "facts", facts);
  }

  /** Two inventories may use one name for different machines. */
  #pathOf(sid: string, kind: Kind): string {
    if (!this.#folder) throw new Deno.errors.NotFound("HOME is not set");
    const hash = createHash("sha256").update(this.#addresses.get(sid) ?? sid).digest("hex");
    const name = sid.replace(/[^\w.-]/g, "_").slice(0, 100);
    return join(this.#folder, `${name}.${hash.slice(0, 12)}.${kind}.json`);
  }

  #read<T>(sid: string, kind: Kind): T | undefined {
    try {
      const value = JSON.parse(Deno.readTextFileSync(this.#pathOf(sid, kind)));
      if (kind === "facts" || Array.isArray(value) && value.every(Boolean)) return value;
      throw new SyntaxError("it is not a list of tasks");
    } catch (error) {
      if (error instanceof Deno.errors.NotFound || kind === "facts") return undefined;
      if (!(error instanceof SyntaxError)) return void this.#warn(error);
      throw usageError(
        `Cannot read the pending tasks in "${
          this.#pathOf(sid, kind)
        }" (${error.message}): check the host, then delete the file`,
      );
    }
  }

  #write(sid: string, kind: Kind, value: object | undefined): void {
    try {
      if (value === undefined) rmSync(this.#pathOf(sid, kind), { force: true });
      else replacePrivateFile(this.#pathOf(sid, kind), `${JSON.stringify(value)}\n`);
    } catch (error) {
      this.#warn(error);
    }
  }

  #warn(error: unknown): void {
    if (this.#hasWarned) return;
    this.#hasWarned = true;
    console.error(
      `warning: pending tasks and facts are not remembered (${
        formatError(error)
      }): set XDG_STATE_HOME to a writable folder`,
    );
  }
}
