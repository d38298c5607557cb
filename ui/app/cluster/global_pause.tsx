// SPDX-License-Identifier: AGPL-3.0-or-later

/** Shows the pause of all clusters. @module */

import { GlobalPause } from "../../../resources/maintenance/cluster_maintenance.ts";
import { findHold, type Hold } from "../../../resources/maintenance/hold.ts";
import { useNow } from "../../core/hooks/now.ts";
import { useResources } from "../../core/hooks/resources.ts";
import { Notice } from "../../core/parts/badge.tsx";
import { Button } from "../../core/parts/button.tsx";
import { usePropose } from "../../core/preview/propose.ts";
import { capitalize, withLocalTimes } from "../../core/text/format.ts";
import { Text } from "../../core/parts/text.tsx";

/** A pause ends without a resource update. */
const RECHECK_MS = 10_000;

/** The global pause, while it is in effect. */
export function useGlobalPause(): Hold | undefined {
  const globalPause = useResources(GlobalPause).value?.[0]?.spec.pause;
  return findHold({ globalPause }, "sync", { nowMs: useNow(RECHECK_MS) });
}

/** The author, reason and end of the global pause, with the button that ends it. */
export function GlobalPauseNotice() {
  const [hold, propose] = [useGlobalPause(), usePropose()];
  if (hold === undefined) return null;
  const resume = async () =>
    propose((await import("./verb_proposals.ts")).pauseProposal("resume", "all"));
  return (
    <Notice tone="offline" title="Global pause">
      <div className="row">
        <span>
          <Text value={capitalize(withLocalTimes(hold.blocker.message))} />
        </span>
        <Button label="Resume all" icon="play" needs="Operator" run={resume} />
      </div>
    </Notice>
  );
}
