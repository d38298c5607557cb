// SPDX-License-Identifier: AGPL-3.0-or-later

/** Keeps the last facts of each host on the operator's machine, as a Keeper would. @module */

import { createHash } from "node:crypto";
import { join } from "node:path";
import type { JsonObject } from "@bufbuild/protobuf";
import { formatError } from "../../lib/base/errors.ts";
import type { RunSpec } from "../../soulstack/destiny/plan/plan.ts";
import { HOST, inHome } from "../platform.ts";
import { replacePrivateFile } from "../replace_file.ts";

/** Returns the operator's own folder for an incarnation or a destiny. */
export function privateFolderOf(what: RunSpec["what"]): string | undefined {
  return privateFolderNamed(
    "service" in what ? [what.service.name, what.incarnation.name] : [what.name],
  );
}

/** `names` are those of a service and its incarnation, or that of a destiny. */
export function privateFolderNamed(names: readonly string[]): string | undefined {
  const home = HOST.variable("XDG_STATE_HOME") ?? inHome(HOST, ".local", "state");
  return home && join(home, "batuta", "soul", encodeURIComponent(names.join(".")));
}

export function fileNameOf(sid: string): string {
  return sid.replace(/[^\w.-]/g, "_").slice(0, 100);
}

/** The local host has no address. */
export function hashAddress(sid: string, address: string | undefined): string {
  const text = address === undefined ? sid : `${sid} ${address}`;
  return createHash("sha256").update(text).digest("hex").slice(0, 12);
}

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
    this.#folder = stateFile === undefined ? privateFolderOf(what) : `${stateFile}.hosts`;
    this.#addresses = new Map(targets.map(({ name, address }) => [name, address]));
  }

  readFacts(sid: string): JsonObject {
    try {
      return JSON.parse(Deno.readTextFileSync(this.#pathOf(sid))) ?? {};
    } catch {
      return {};
    }
  }

  storeFacts(sid: string, facts: JsonObject): void {
    const stable = (all: JsonObject) =>
      JSON.stringify(all, (key, value) => key === "available_mb" ? 0 : value);
    if (stable(facts) === stable(this.readFacts(sid))) return;
    try {
      replacePrivateFile(this.#pathOf(sid), `${JSON.stringify(facts)}\n`);
    } catch (error) {
      this.#warn(error);
    }
  }

  /** Two inventories may use one name for different machines. */
  #pathOf(sid: string): string {
    if (!this.#folder) throw new Deno.errors.NotFound("HOME is not set");
    const hash = hashAddress(sid, this.#addresses.get(sid));
    return join(this.#folder, `${fileNameOf(sid)}.${hash}.facts.json`);
  }

  #warn(error: unknown): void {
    if (this.#hasWarned) return;
    this.#hasWarned = true;
    console.error(
      `warning: facts are not remembered (${
        formatError(error)
      }): set XDG_STATE_HOME to a writable folder`,
    );
  }
}
