// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Simulates a role that writes the file of a daemon and notifies its restart. It emits the events
 * of `runner.py`, to the agent's real tracker.
 *
 * @module
 */

import type { RoleJournal } from "../../../soulstack/destiny/modules/ansible_owed.ts";
import type { Plan } from "../../../soulstack/soul/host/plan.ts";
import { OwedWorkTracker, type RoleRecord } from "../../../soulstack/soul/roles/owed_work.ts";

export interface RoleParams {
  /** With `hasConditions`, the handler runs only if the registered result shows a change. */
  readonly vars: {
    readonly daemon: string;
    readonly version: string;
    readonly hasConditions: boolean;
  };
  readonly journal: RoleJournal;
}

export interface RoleHost {
  readonly records: Map<string, RoleRecord>;
  readonly request: string;
  readonly isDryRun: boolean;
  /** Plans a core task on the same host. */
  readonly plan: (params: object) => Plan;
}

export async function simulateRole({ vars, journal }: RoleParams, host: RoleHost): Promise<Plan> {
  const [{ daemon, version, hasConditions }, { records }] = [vars, host];
  const tracker = new OwedWorkTracker(journal, {
    read: (name) => records.get(name),
    write: (name, record) => Promise.resolve(void records.set(name, record)),
    remove: (name) => records.delete(name),
    readEarlierHandlers: () => [],
    removeEarlierHandlers() {},
  }, host);
  let [hasChanged, isStopped, failure]: [boolean, boolean, Error?] = [false, false];
  const run = async (task: "write" | "restart", params: object | undefined) => {
    const own = {
      task,
      name: task,
      includes: [],
      isReadOnly: false,
      isHandler: task === "restart",
    };
    const result = {
      ...own,
      kind: "result",
      action: "command",
      place: "",
      warnings: [],
    } as const;
    if (params === undefined) {
      return void await tracker.record({ ...result, status: "skipped", isChanged: false });
    }
    const use = {
      kind: "task",
      action: "command",
      delegate: null,
      runsOnce: false,
      throttle: 0,
      isUnprivileged: false,
    } as const;
    const notify = task === "write" ? ["restart"] : [];
    const answer = await tracker.record({
      ...own,
      kind: "start",
      subject: daemon,
      use,
      params: [],
      notify,
      group: 0,
    });
    const { steps } = host.plan(params);
    const isChanged = steps.length > 0 || answer.isChanged === true;
    hasChanged ||= isChanged;
    try {
      for (const step of host.isDryRun ? [] : steps) await step.act();
    } catch (error) {
      failure = error as Error;
      // A cancellation ends Ansible without a result.
      isStopped = failure.name === "AbortError";
      if (isStopped) return;
    }
    await tracker.record({ ...result, status: failure ? "failed" : "ok", isChanged });
    return isChanged;
  };
  const isWritten = await run("write", { path: `/${daemon}`, content: version });
  const due = !failure && tracker.hasEarlierWork
    ? (await tracker.record({ kind: "pending" })).notify
    : [];
  if (!failure && (isWritten || due?.includes("restart"))) {
    await tracker.record({ kind: "handler", names: ["restart"] });
    await run(
      "restart",
      isWritten || !hasConditions ? { cmd: "restart", args: [daemon] } : undefined,
    );
  }
  if (!isStopped) await tracker.record({ kind: "end" });
  const { outcome, fault } = tracker.finish(failure === undefined);
  if (fault) failure = new Error(fault);
  return {
    steps: hasChanged ? [{ summary: "apply the role", act() {} }] : [],
    result: { journal: JSON.stringify(outcome) },
    ...failure && { failure },
  };
}
