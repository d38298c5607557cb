// SPDX-License-Identifier: AGPL-3.0-or-later

/** Tells an Admin which recommended protections the server lacks. @module */

import { RISK_POLICY_ID, RiskPolicy } from "../../../resources/risk/risk.ts";
import { usePermissions } from "../../core/hooks/permissions.ts";
import { useExisting } from "../../core/hooks/resources.ts";
import { Notice } from "../../core/parts/badge.tsx";
import { HelpLink } from "../../core/parts/help_link.tsx";
import { Text } from "../../core/parts/text.tsx";

/** Renders nothing for the settings that the configuration turns off on purpose. */
export function DefaultsNotice() {
  const { may } = usePermissions();
  const keys = useExisting(RiskPolicy, RISK_POLICY_ID).value?.spec.missingSettings ?? [];
  if (keys.length === 0 || !may("Admin")) return null;
  return (
    <Notice tone="changing" title="Recommended protections are off">
      <p>
        <Text value={keys.join(", ")} />
      </p>
      <HelpLink to="install/defaults">How to turn them on</HelpLink>
    </Notice>
  );
}
