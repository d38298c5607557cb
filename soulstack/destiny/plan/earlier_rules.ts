// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Restores the defaults under which 0.6.0 or earlier began a run. A Keeper replays the stored
 * replies of such a run, so it must divide the tasks into the same requests.
 *
 * @module
 */

import type { Action, Task } from "../source/task.ts";

function actionOf(action: Action): Action {
  switch (action.kind) {
    case "module":
      return {
        ...action,
        hasEarlierRules: true,
        failsOnExitCode: action.declared.failsOnExitCode,
      };
    case "block":
      return {
        ...action,
        tasks: withEarlierRules(action.tasks),
        always: action.always && withEarlierRules(action.always),
      };
    case "apply":
      return {
        ...action,
        destiny: action.destiny &&
          { ...action.destiny, tasks: withEarlierRules(action.destiny.tasks) },
      };
    case "assert":
      return action;
  }
}

export function withEarlierRules(tasks: readonly Task[]): Task[] {
  return tasks.map((task) => ({ ...task, action: actionOf(task.action) }));
}
