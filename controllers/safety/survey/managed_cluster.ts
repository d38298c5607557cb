// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads the context of a survey from the server's state. @module */

import { peekResource, type StateView } from "../../../lib/cosi/typed.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { settingsOf } from "../../../resources/cluster/settings.ts";
import { RISK_POLICY_ID, RiskPolicy } from "../../../resources/risk/risk.ts";
import type { SurveyContext } from "./findings.ts";

/** The context of a cluster that the server manages. */
export function surveyContextOf(state: StateView, cluster: string): SurveyContext {
  const { healthChecks, skippedPresets } = settingsOf(
    peekResource(state, Cluster, cluster)?.metadata,
  );
  const appliesPresets =
    peekResource(state, RiskPolicy, RISK_POLICY_ID)?.spec.automaticPresets === true;
  return { tunnel: "present", cluster, healthChecks, skippedPresets, appliesPresets };
}
