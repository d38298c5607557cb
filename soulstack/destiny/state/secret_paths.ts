// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds the parts of a new state that come from secrets, so that later runs treat them as such. @module */

import type { ValueMap } from "../../../lib/lang/template/values.ts";
import { redactedScope, type Scope, valueIn } from "../expression/scope.ts";
import { Findings } from "../finding.ts";
import { mapValues } from "../input/merge.ts";
import { listSecretPaths, partOf, type Path, reconcile } from "../redaction.ts";
import type { StateChange } from "../source/state_changes.ts";
import { fieldOf, mapOf } from "../value.ts";
import { changeState } from "./change.ts";

/** `scope` has the state before the changes, which must have succeeded. */
export function listSecretsOfState(changes: readonly StateChange[], scope: Scope): Path[] {
  const ofRedacted = redactedScope(scope);
  let state = mapOf(valueIn(scope, "state"));
  let redacted = mapOf(valueIn(ofRedacted, "state"));
  for (const change of changes) {
    const next: ValueMap = changeState(state, [change], scope);
    const produced = new Findings().attempt(() => changeState(redacted, [change], ofRedacted));
    redacted = mapValues(
      next,
      (value, name) =>
        !produced && value === fieldOf(state, name)
          ? partOf(redacted, name)
          : reconcile(value, fieldOf(produced, name)),
    );
    state = next;
  }
  return listSecretPaths(state, redacted);
}
