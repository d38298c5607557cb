// SPDX-License-Identifier: AGPL-3.0-or-later

/** Lists the tasks that do something else than under the defaults of 0.6.0. @module */

import { type Finding, Findings } from "../finding.ts";
import type { ModuleAction, Task } from "../source/task.ts";

function describeChange(action: ModuleAction): string | undefined {
  const { module, params, declared } = action;
  if (action.failsOnExitCode && !declared.failsOnExitCode) {
    return 'now fails if its exit code is not 0: if it may, add "failed_when"';
  }
  if (module === "core.pkg.absent" && !params.has("allow_remove") && !declared.protectsDependents) {
    return 'now fails if other packages depend on it: to remove them too, set "allow_remove"';
  }
  if (module === "core.service.restarted" && !params.has("min_uptime")) {
    return 'now fails if the service crashes: if it may, set "min_uptime" to "0s"';
  }
  return undefined;
}

export function listChangedDefaults(tasks: readonly Task[]): Finding[] {
  const findings = new Findings();
  const visit = ({ action, name, node }: Task): void => {
    if (action.kind === "block") [...action.tasks, ...action.always ?? []].forEach(visit);
    const change = action.kind === "module" && describeChange(action);
    if (change) findings.warn(node.place, "default_changed", `"${name}" ${change}`);
  };
  tasks.forEach(visit);
  return findings.list();
}
