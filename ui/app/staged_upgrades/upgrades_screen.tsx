// SPDX-License-Identifier: AGPL-3.0-or-later

/** The "Staged upgrades" page: their list, or the staged upgrade that the URL names. @module */

import { Cluster } from "../../../resources/cluster/cluster.ts";
import { describeCounts, describeTarget } from "../../../resources/staged_upgrades/summary.ts";
import { path, useHost, useParam } from "../../core/hooks/host.ts";
import { usePermissions } from "../../core/hooks/permissions.ts";
import { useResources } from "../../core/hooks/resources.ts";
import { Badge } from "../../core/parts/badge.tsx";
import type { Action } from "../../core/parts/button.tsx";
import { Empty } from "../../core/parts/load.tsx";
import { Page } from "../../core/parts/page.tsx";
import type { Column } from "../../core/parts/table.tsx";
import { Time } from "../../core/parts/text.tsx";
import { NamedList } from "../parts/named_list.tsx";
import { UpgradeDialog } from "./upgrade_dialog.tsx";
import { UpgradePage } from "./upgrade_page.tsx";
import { labelOf, toneOf, useUpgrades } from "./upgrade_state.ts";
import type { Upgrade } from "./upgrade_proposals.ts";

const COLUMNS: readonly Column<Upgrade>[] = [
  { title: "Name", cell: ({ name }) => name, sort: ({ name }) => name },
  { title: "Phase", cell: ({ spec }) => <Badge tone={toneOf(spec)}>{labelOf(spec)}</Badge> },
  { title: "Progress", cell: ({ spec }) => describeCounts(spec), width: 300, isSpare: true },
  {
    title: "Target",
    cell: ({ spec }) => describeTarget(spec.settings),
    width: 280,
    isSpare: true,
  },
  {
    title: "Started",
    cell: ({ spec }) => <Time ms={spec.createdMs} />,
    sort: ({ spec }) => spec.createdMs,
    isSpare: true,
  },
  { title: "Account", cell: ({ spec }) => spec.account, width: 180, isSpare: true },
];

/** An access policy can grant the role on single clusters. */
function useStartAction(run: () => void): Action {
  const { may } = usePermissions();
  const clusters = useResources(Cluster).value;
  const cluster = clusters?.map(({ metadata }) => metadata.id)
    .find((id) => may({ role: "Operator", cluster: id }));
  return {
    label: "New staged upgrade",
    kind: "primary",
    key: "n",
    needs: { role: "Operator", cluster },
    disabled: clusters?.length === 0 && "There is no cluster to upgrade",
    run,
  };
}

/** Renders the "Staged upgrades" page. */
export function UpgradesScreen() {
  const { navigate } = useHost();
  const remote = useUpgrades();
  const [chosen] = useParam("upgrade");
  const [dialog, setDialog] = useParam("dialog");
  const start = useStartAction(() => setDialog("new"));
  const open = (name: string) => navigate(path`/upgrades?upgrade=${name}`);
  const upgrade = remote.value?.find(({ name }) => name === chosen);
  if (upgrade) return <UpgradePage key={chosen} upgrade={upgrade} />;
  const none = (
    <Empty
      title="No staged upgrades yet"
      icon="upgrade"
      action={start}
      help="clusters/staged-upgrades"
    >
      Take new versions or a config patch to one cluster first, and then to the others in waves. The
      server stops at the first failure.
    </Empty>
  );
  return (
    <Page
      title="Staged upgrades"
      summary="Upgrades and patches of many clusters, a canary first and then in waves"
      actions={[start]}
      help="clusters/staged-upgrades"
    >
      <NamedList
        of={remote}
        noun="staged upgrade"
        title="Upgrades"
        columns={COLUMNS}
        missing={chosen}
        empty={none}
        onOpen={open}
      />
      {dialog === "new" && <UpgradeDialog onClose={() => setDialog("")} onDone={open} />}
    </Page>
  );
}
