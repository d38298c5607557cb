// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Divides the hosts of `soulctl ssh` into batches, beginning with those that may be down. A command
 * owes no work, so an empty file for each unfinished host takes the place of a journal.
 *
 * @module
 */

import { existsSync, rmSync } from "node:fs";
import { dirname, join } from "node:path";
import { formatError } from "../../lib/base/errors.ts";
import { isUnfinished } from "../../soulstack/destiny/plan/journal_entry.ts";
import { replacePrivateFile } from "../replace_file.ts";
import { fileNameOf, privateFolderNamed } from "./host_records.ts";
import { openPrivateStorage } from "./journal_file.ts";
import { listNames, type Origin } from "./journal_format.ts";
import { splitByOrigin } from "./journal_origin.ts";

/** No service or destiny can have this name. */
const FOLDER = "_ssh";

export class AdHocBatches {
  readonly #folder = privateFolderNamed([FOLDER]);
  readonly #origin: Origin;
  #hasWarned = false;

  constructor(origin: Origin) {
    this.#origin = origin;
  }

  /** An unfinished host shares no batch with a healthy one. */
  *divide<Host extends { name: string }>(hosts: readonly Host[], size: number): Generator<Host[]> {
    const inJournals = new Set(this.#attempt((folder) => this.#readJournals(dirname(folder))));
    const { marked = [], journaled = [], healthy = [] } = Object.groupBy(hosts, ({ name }) => {
      if (this.#attempt((folder) => existsSync(this.#fileOf(folder, name)))) return "marked";
      return inJournals.has(name) ? "journaled" : "healthy";
    });
    for (const tier of [marked, journaled, healthy]) {
      for (let at = 0; at < tier.length; at += size) yield tier.slice(at, at + size);
    }
  }

  markUnfinished(sid: string): void {
    this.#attempt((folder) => replacePrivateFile(this.#fileOf(folder, sid), ""));
  }

  markFinished(sid: string): void {
    this.#attempt((folder) => rmSync(this.#fileOf(folder, sid), { force: true }));
  }

  #fileOf(folder: string, sid: string): string {
    return join(folder, `${fileNameOf(sid)}.${this.#origin.addresses[sid]}.unfinished`);
  }

  #readJournals(root: string): string[] {
    const stored = listNames(root).flatMap((name) =>
      this.#attempt(() => openPrivateStorage(join(root, name), this.#origin).stored) ?? []
    );
    return splitByOrigin(stored, this.#origin).own.filter(isUnfinished).flatMap((e) => e.hosts);
  }

  /** The command may be the repair of an outage, so a local file never stops it. */
  #attempt<T>(action: (folder: string) => T): T | undefined {
    try {
      if (!this.#folder) throw new Deno.errors.NotFound("Set HOME or XDG_STATE_HOME");
      return action(this.#folder);
    } catch (error) {
      if (!this.#hasWarned) {
        console.error(`warning: unfinished hosts may not come first: ${formatError(error)}`);
      }
      this.#hasWarned = true;
      return undefined;
    }
  }
}
