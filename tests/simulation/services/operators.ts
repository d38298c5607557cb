// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The operators of a service, who store its journal as `soulctl apply` does. Each has a private
 * folder. The first may work without a state file, and uses one before another operator takes over.
 *
 * @module
 */

import { join } from "node:path";
import { openJournal } from "../../../cli/soul/journal_file.ts";
import { originOf } from "../../../cli/soul/journal_origin.ts";
import { describeEntries } from "../../../soulstack/destiny/plan/journal_entry.ts";
import type { RunSpec } from "../../../soulstack/destiny/plan/plan.ts";
import { type OnReport, Run } from "../../../soulstack/destiny/plan/run.ts";
import type { Surroundings } from "./execution.ts";

export class Operators implements Disposable {
  /** Describes the entries that the last run has stored. */
  openWork: readonly string[] = [];
  readonly #folder = Deno.makeTempDirSync();
  #operator = 1;
  #hasStateFile: boolean;
  #isShared = false;

  constructor(hasStateFile: boolean) {
    this.#hasStateFile = hasStateFile;
  }

  /** Takes the next step from one operator to a team, and returns its name. */
  change(): string {
    this.#hasStateFile = true;
    if (!this.#isShared) return "first state file";
    this.#operator++;
    return "another operator";
  }

  async start(
    spec: RunSpec,
    onReport: OnReport,
    cleanup: AsyncDisposableStack,
  ): Promise<{ run: Run; store: Surroundings["store"] }> {
    const { file, entries } = await openJournal({
      ...spec,
      cleanup,
      stateFile: this.#hasStateFile ? join(this.#folder, "state.json") : undefined,
      privateFolder: join(this.#folder, `operator-${this.#operator}`),
      origin: originOf(spec.hosts.map(({ sid }) => ({ name: sid }))),
      signal: new AbortController().signal,
      note() {},
    });
    this.#isShared ||= this.#hasStateFile && !spec.isDry;
    const run = new Run({ ...spec, journal: entries }, onReport);
    cleanup.defer(() => void (this.openWork = describeEntries(file.entries)));
    const store = (isDue: boolean) => {
      file.update(run.takeJournal());
      if (isDue || file.hasNewWork) file.flush();
    };
    return { run, store };
  }

  [Symbol.dispose](): void {
    Deno.removeSync(this.#folder, { recursive: true });
  }
}
