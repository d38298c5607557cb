// SPDX-License-Identifier: AGPL-3.0-or-later

/** Lists all operations of the Keeper's API. @module */

import { CADENCE_OPERATIONS } from "./cadences.ts";
import { CLOUD_OPERATIONS } from "./cloud.ts";
import { ASSIGN_COVENS } from "./covens.ts";
import { CHECK_DRIFT, START_DRIFT_CHECK } from "./drift.ts";
import { ERRAND_OPERATIONS } from "./errands.ts";
import { INCARNATION_OPERATIONS } from "./incarnations.ts";
import { INSTALLATION_OPERATIONS } from "./installation.ts";
import { JOURNAL_OPERATIONS } from "./journal.ts";
import type { Operation } from "./operation.ts";
import { OPERATOR_OPERATIONS } from "./operators.ts";
import { PUSH_OPERATIONS } from "./push.ts";
import { ROLE_OPERATIONS } from "./roles.ts";
import { RUN_OPERATIONS } from "./runs.ts";
import { LIST_SCENARIOS } from "./scenarios.ts";
import { SERVICE_OPERATIONS } from "./services.ts";
import { SOUL_OPERATIONS } from "./souls.ts";
import { TRAIT_OPERATIONS } from "./traits.ts";
import { VOYAGE_OPERATIONS } from "./voyages.ts";

export const OPERATIONS: readonly Operation[] = [
  ...SOUL_OPERATIONS,
  ASSIGN_COVENS,
  ...TRAIT_OPERATIONS,
  ...SERVICE_OPERATIONS,
  ...INCARNATION_OPERATIONS,
  LIST_SCENARIOS,
  CHECK_DRIFT,
  START_DRIFT_CHECK,
  ...RUN_OPERATIONS,
  ...PUSH_OPERATIONS,
  ...JOURNAL_OPERATIONS,
  ...ERRAND_OPERATIONS,
  ...VOYAGE_OPERATIONS,
  ...CADENCE_OPERATIONS,
  ...OPERATOR_OPERATIONS,
  ...ROLE_OPERATIONS,
  ...CLOUD_OPERATIONS,
  ...INSTALLATION_OPERATIONS,
];
