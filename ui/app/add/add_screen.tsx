// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The "Add machines" page: boot media and join settings, and live lists of joined and refused
 * machines.
 *
 * @module
 */

import { type ReactNode, useMemo } from "react";
import { JoinTokenStatus } from "../../../resources/link/join_token.ts";
import { mapRemote } from "../../core/connection/remote.ts";
import type { MachineRow } from "../../core/fleet/row.ts";
import { StateBadge } from "../../core/fleet/state_badge.tsx";
import { useFleet } from "../../core/hooks/fleet.ts";
import { path, useHost, useParam } from "../../core/hooks/host.ts";
import { useResources } from "../../core/hooks/resources.ts";
import { Card } from "../../core/parts/card.tsx";
import { Load } from "../../core/parts/load.tsx";
import { Page } from "../../core/parts/page.tsx";
import { type Column, Table } from "../../core/parts/table.tsx";
import { Tabs } from "../../core/parts/tabs.tsx";
import { Link, Text, Time } from "../../core/parts/text.tsx";
import { formatNumber } from "../../core/text/format.ts";
import { AwaitedAcceptance } from "./acceptance.tsx";
import { BootMedia } from "./boot_media.tsx";
import { JoinText } from "./join_text.tsx";
import { MissingMachine } from "./missing.tsx";
import { Providers } from "./providers.tsx";
import { RefusedMachines } from "./refusals.tsx";
import type { TokenStatus } from "./token_plans.ts";
import { JoinTokens } from "./tokens.tsx";

/** Renders the "Add machines" page. */
export function AddScreen() {
  const [help, setHelp] = useParam("help");
  const tokens = useResources(JoinTokenStatus);
  const withTokens = (render: (all: readonly TokenStatus[]) => ReactNode) => () => (
    <Load of={tokens} what="join tokens" needs="Operator">{render}</Load>
  );
  return (
    <Page
      title="Add machines"
      summary="A machine needs only this server's address and a join token"
      actions={[{ label: "Troubleshoot a missing machine", run: () => setHelp("1") }]}
      panel={help && <MissingMachine tokens={tokens.value} onClose={() => setHelp("")} />}
    >
      <Tabs
        tabs={[
          {
            id: "media",
            label: "Boot media",
            render: withTokens((all) => (
              <Card
                title="Boot image"
                summary="A machine that boots it joins this server"
                help="machines/boot-media"
              >
                <BootMedia tokens={all} />
              </Card>
            )),
          },
          {
            id: "kernel-args",
            label: "Kernel arguments",
            render: withTokens((all) => <JoinText form="kernel-args" tokens={all} />),
          },
          {
            id: "machine-config",
            label: "Partial configuration",
            render: withTokens((all) => <JoinText form="machine-config" tokens={all} />),
          },
          {
            id: "tokens",
            label: "Tokens",
            render: withTokens((all) => <JoinTokens tokens={all} />),
          },
          { id: "providers", label: "Providers", render: () => <Providers /> },
        ]}
      />
      <AwaitedAcceptance />
      <FreeMachines />
      <RefusedMachines />
    </Page>
  );
}

const COLUMNS: readonly Column<MachineRow>[] = [
  {
    title: "Machine",
    width: 160,
    cell: ({ id, name }) => <Link to={path`/machines/${id}`}>{name || id}</Link>,
  },
  { title: "State", cell: (row) => <StateBadge row={row} /> },
  { title: "UUID", isSpare: true, width: 310, grow: 2, cell: ({ id }) => <Text mono value={id} /> },
  { title: "Talos", isSpare: true, width: 90, cell: ({ talos }) => talos },
  { title: "Since", isSpare: true, width: 100, cell: ({ sinceMs }) => <Time ms={sinceMs} /> },
];

const NEWEST = 8;

function FreeMachines() {
  const { navigate } = useHost();
  const fleet = useFleet();
  const free = useMemo(
    () =>
      mapRemote(
        fleet,
        (rows) =>
          rows.filter(({ cluster }) => cluster === "").sort((a, b) => b.sinceMs - a.sinceMs),
      ),
    [fleet],
  );
  const total = free.value?.length ?? 0;
  return (
    <Card
      title="Joined machines without a cluster"
      flush={total > 0}
      actions={total > 0
        ? [{ label: "Create cluster", needs: "Operator", run: () => navigate("/new-cluster") }]
        : []}
      summary={total > NEWEST && `the latest ${NEWEST} of ${formatNumber(total)}`}
    >
      <Load
        of={free}
        what="machines"
        needs="Reader"
        empty={<p className="muted">A machine appears here a few seconds after it boots.</p>}
      >
        {(rows) => (
          <Table
            label="Joined machines"
            rows={rows.slice(0, NEWEST)}
            idOf={({ id }) => id}
            columns={COLUMNS}
          />
        )}
      </Load>
    </Card>
  );
}
