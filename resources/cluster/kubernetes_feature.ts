// SPDX-License-Identifier: AGPL-3.0-or-later

/** The policy of the fields with which Omni runs machines without Kubernetes. @module */

import { FeatureState } from "../../proto/gen/omni/specs_pb.ts";
import { type Refusal, refused } from "../field_policy.ts";

/** Accepts only the values that mean a machine with Kubernetes. */
export const ALWAYS_KUBERNETES: Refusal<FeatureState> = refused(
  "must not be disabled: every machine of a cluster runs Kubernetes",
  (state) => state === FeatureState.UNSPECIFIED || state === FeatureState.ENABLED,
);
