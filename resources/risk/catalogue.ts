// SPDX-License-Identifier: AGPL-3.0-or-later

import type { ResourceType } from "../../lib/cosi/resource.ts";
import { ClusterClockStatus, ClusterDnsStatus, ClusterIndependence } from "./independence.ts";
import { MachineVolumeStatus } from "./machine_volume_status.ts";
import { ClusterRiskStatus, RiskAcknowledgement, RiskPolicy } from "./risk.ts";
import { ClusterVolumeStatus } from "./cluster_volume_status.ts";
import { ClusterSurvey } from "./cluster_survey.ts";

/** The resource types of the risk check. */
export const RISK_TYPES: readonly ResourceType[] = [
  RiskAcknowledgement,
  ClusterRiskStatus,
  ClusterVolumeStatus,
  RiskPolicy,
  MachineVolumeStatus,
  ClusterIndependence,
  ClusterClockStatus,
  ClusterDnsStatus,
  ClusterSurvey,
];
