// SPDX-License-Identifier: AGPL-3.0-or-later

/** Collects the events of a role, and turns them into the result of its task. @module */

import { describeRoleTask, NOT_BEGUN, type RoleTask } from "../../destiny/modules/ansible_role.ts";
import { lastLines } from "../../destiny/modules/output_streams.ts";
import { failure, unpredictable } from "../host/failure.ts";
import { describeEdit, originOfModule } from "../host/file_diff.ts";
import { checkFailureIsReal, type Host, withoutCredentials } from "../host/host.ts";
import type { Plan, Step } from "../host/plan.ts";
import type { Origin } from "../host/public_lines.ts";
import type { FileChange, ResultEvent, RoleEvent, RoleExit } from "./events.ts";

const SHOWN_LINES = 12;
/** The limit for each of the diffs and the `debug` texts, so that the result fits into a message. */
const MAX_TEXT_LENGTH = 1 << 19;

const MISSING_COLLECTION =
  "If Ansible cannot find a module, pin its collection in requirements.yml";

export class RoleReport {
  readonly #role: string;
  readonly #host: Host;
  readonly #tasks: RoleTask[] = [];
  readonly #failures: ResultEvent[] = [];
  #refusedAt: ResultEvent | undefined;
  #running: string | undefined;
  #diff = "";
  #outputLength = 0;
  #hasChanged = false;
  #hasEnded = false;
  /** How the running task makes the new lines of a file. */
  #origin: Origin = { kind: "edit" };
  /** Whether the running task has begun a module or command, and whether such a task has failed. */
  #isActing = false;
  #isInDoubt = false;

  constructor(role: string, host: Host) {
    [this.#role, this.#host] = [role, host];
  }

  get mayHaveChanged(): boolean {
    return this.#hasChanged || this.#isActing || this.#isInDoubt;
  }

  /** `isRefused` says that the agent has stopped the role before this event. */
  async record(event: RoleEvent, isRefused: boolean): Promise<void> {
    if (event.kind === "result" && isRefused) this.#refusedAt ??= event;
    if (event.kind === "start") {
      this.#running = event.name;
      this.#origin = originOfModule(event.use.action, event.params);
    }
    if (event.kind === "act") this.#isActing = true;
    if (event.kind === "diff") await this.#addDiff(event);
    if (event.kind === "result") this.#addResult(event);
    if (event.kind === "end") this.#hasEnded = true;
  }

  /**
   * `difference` is the reason why the agent has stopped the role, if it has. `isUntouched` says that
   * it has refused a task before any change.
   */
  toPlan(exit: RoleExit, difference: string | undefined, isUntouched: boolean): Plan {
    if (this.#running !== undefined) this.#tasks.push({ name: this.#running, status: "stopped" });
    const step: Step = {
      summary: `apply the role ${this.#role}`,
      hasSideEffects: true,
      diff: () => Promise.resolve(this.#diff),
      act() {},
    };
    const mayHaveChanged = this.#hasChanged || this.#running !== undefined;
    const plan = { steps: mayHaveChanged ? [step] : [], result: { tasks: this.#tasks } };
    const hasBegun = this.#tasks.length > 0 && !isUntouched;
    if (difference !== undefined) {
      const where = this.#refusedAt
        ? ` at "${this.#refusedAt.name}" (${this.#refusedAt.place})`
        : "";
      const message = `Role "${this.#role}" is refused${where}: ${difference}`;
      return { ...plan, failure: failure(hasBegun ? "differs" : NOT_BEGUN, message) };
    }
    if (!exit.isSuccess || !this.#hasEnded) return this.#withFailure(plan, exit, hasBegun);
    if (!this.#hasChanged) this.#requireAllChecked();
    return plan;
  }

  #requireAllChecked(): void {
    const names = this.#tasks.filter(({ status }) => status === "unchecked").map(({ name }) =>
      `"${name}"`
    );
    if (names.length === 0) return;
    throw unpredictable(
      `Role "${this.#role}" found no change, but check mode skips ${names.join(", ")}`,
    );
  }

  #withFailure(plan: Plan, exit: RoleExit, hasBegun: boolean): Plan {
    const host = this.#host;
    // Earlier failures were rescued.
    const failed = this.#hasEnded ? this.#failures.at(-1) : undefined;
    const { message = exit.stderr.trim(), stdout = "", stderr = "" } = failed?.error ?? {};
    const where = failed ? ` at "${failed.name}" (${failed.place})` : "";
    const fault = withoutCredentials(
      [
        `Role "${this.#role}" failed${where}: ${message || "Ansible has exited"}`,
        ...lastLines({ stdout, stderr }, SHOWN_LINES),
      ].join("\n"),
    );
    if (!this.#hasEnded && !host.signal.aborted) host.warnings.add(MISSING_COLLECTION);
    const result = { ...plan.result, stdout, stderr };
    if (host.isDryRun && failed) {
      if (this.#hasChanged) {
        host.warnings.add(
          `Later tasks are unchecked, because check mode does not make the earlier changes. ${fault}`,
        );
        return { ...plan, result };
      }
      checkFailureIsReal(host, `Role "${this.#role}" fails${where}`);
    }
    return {
      ...plan,
      result,
      failure: failure(hasBegun || host.signal.aborted ? "failed" : NOT_BEGUN, fault),
    };
  }

  #statusOf({ status, isChanged, isReadOnly }: ResultEvent): RoleTask["status"] {
    if (status === "ok" && isChanged) return "changed";
    const lacksCheckMode = status === "skipped" && this.#host.isDryRun &&
      this.#running !== undefined;
    return lacksCheckMode && !isReadOnly ? "unchecked" : status;
  }

  #addResult(event: ResultEvent): void {
    const { name, output, warnings } = event;
    this.#outputLength += output?.length ?? 0;
    const shown = this.#outputLength > MAX_TEXT_LENGTH
      ? "not shown, because the role prints too much"
      : output;
    const task: RoleTask = { name, status: this.#statusOf(event) };
    this.#host.reportProgress?.(describeRoleTask(task));
    this.#tasks.push({
      ...task,
      ...output && shown && { output: withoutCredentials(shown) },
    });
    this.#running = undefined;
    this.#hasChanged ||= event.isChanged;
    const hasFailed = event.status === "failed" || event.status === "ignored";
    this.#isInDoubt ||= this.#isActing && hasFailed && !event.isReadOnly;
    this.#isActing = false;
    if (event.status === "failed") this.#failures.push(event);
    for (const warning of warnings) this.#host.warnings.add(withoutCredentials(warning));
  }

  async #addDiff({ path, before, after, mode }: FileChange): Promise<void> {
    if (this.#diff.length > MAX_TEXT_LENGTH) {
      this.#host.warnings.add("The role changes too much to show every diff");
      return;
    }
    const version = (text: string) => ({ content: new TextEncoder().encode(text), mode });
    this.#diff += await describeEdit(this.#host, {
      path,
      before: version(before),
      after: version(after),
      origin: this.#origin,
    });
  }
}
