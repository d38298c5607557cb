// SPDX-License-Identifier: AGPL-3.0-or-later

/** The page of one host: its presence, facts and runs. @module */

import { codeOf } from "../../../lib/base/errors.ts";
import { path } from "../../core/hooks/shell.ts";
import { Notice } from "../../core/parts/badge.tsx";
import { Card, Columns } from "../../core/parts/card.tsx";
import { Facts, Page } from "../../core/parts/page.tsx";
import type { Column } from "../../core/parts/table.tsx";
import { Code, Link } from "../../core/parts/text.tsx";
import type { HostFacts, Run, Soul } from "../api/replies.ts";
import { useDenial, useQuery } from "../api/session.ts";
import { Fetched, PagedTable } from "../parts/fetched.tsx";
import { JournalCard } from "../parts/journal_card.tsx";
import { Status } from "../parts/status.tsx";
import { Chips, Values, When } from "../parts/values.tsx";
import { runPath, titleOf } from "../runs/runs_table.tsx";
import { describeMemory, describeSystem, presenceOf } from "../parts/facts.ts";

type HostRun = Pick<Run, "apply_id" | "kind" | "scenario" | "dry_run" | "status" | "started_at"> & {
  readonly incarnation: string | null;
  readonly drift: string | null;
};

const COLUMNS: readonly Column<HostRun>[] = [
  {
    title: "Run",
    grow: 2,
    cell: (run) =>
      run.incarnation === null
        ? titleOf(run)
        : <Link to={runPath(run.incarnation, run.apply_id)}>{titleOf(run)}</Link>,
  },
  { title: "Result", width: 112, cell: ({ status, drift }) => <Status value={drift ?? status} /> },
  { title: "Incarnation", isSpare: true, cell: ({ incarnation }) => incarnation },
  { title: "Started", width: 100, isSpare: true, cell: (run) => <When time={run.started_at} /> },
];

const ADVICE: Readonly<Record<string, string>> = {
  disconnected: 'The agent is not connected. On the host, check "systemctl status soul".',
  pending: 'The agent has not joined yet. On the host, run "soul init" with the host\'s token.',
  expired: 'The certificate has expired. Issue a token, and run "soul init --force" on the host.',
};

export function HostScreen({ params: [sid = ""] }: { params: readonly string[] }) {
  const route = path`/souls/${sid}`;
  const remote = useQuery<Soul>(route);
  const denial = useDenial();
  const presence = remote.value && presenceOf(remote.value);
  return (
    <Page
      title={sid}
      crumbs={[{ label: "Hosts", to: "/hosts" }]}
      badge={presence && <Status pill value={presence} />}
      summary={remote.value?.note}
    >
      {presence && ADVICE[presence] && <Notice tone="changing">{ADVICE[presence]}</Notice>}
      <Fetched of={remote} what="this host">
        {(host) => (
          <Columns aside={<Registration host={host} />}>
            {!denial("push.read") && (
              <JournalCard
                title="Journal of pushes"
                route="/push-journal"
                sid={sid}
                closeDenial={denial("push.apply")}
              />
            )}
            <FactsCard route={route} />
            <Card title="Runs" flush>
              <PagedTable<HostRun>
                path={`${route}/history`}
                label="Runs"
                columns={COLUMNS}
                idOf={(run) => run.apply_id}
                pageSize={10}
                empty={<p className="muted">No run that you may see has included this host.</p>}
              />
            </Card>
          </Columns>
        )}
      </Fetched>
    </Page>
  );
}

function Registration({ host }: { host: Soul }) {
  const { covens, traits, ssh_target, transport } = host;
  return (
    <Card title="Details">
      <Facts
        items={[
          ["Transport", transport === "ssh" ? "SSH" : "Agent"],
          ["Last seen", <When key="seen" time={host.last_seen_at} />],
          ["Keeper", host.last_seen_by_kid],
          ["Covens", covens.length > 0 && <Chips key="covens" covens={covens} />],
          [
            "Traits",
            Object.keys(traits).length > 0 && <Chips key="traits" covens={[]} traits={traits} />,
          ],
          ["Registered", <When key="registered" time={host.registered_at} />],
        ]}
      />
      {transport === "ssh" && (
        <Values
          value={ssh_target ?? {}}
          label="SSH settings"
          none="SSH uses the default settings."
        />
      )}
    </Card>
  );
}

function FactsCard({ route }: { route: string }) {
  const remote = useQuery<{ typed_facts: HostFacts; received_at: string }>(
    `${route}/soulprint`,
    30_000,
  );
  return (
    <Card
      title="Facts"
      summary={remote.value && (
        <>
          Reported <When time={remote.value.received_at} />
        </>
      )}
    >
      {codeOf(remote.error) === "notFound"
        ? <p className="muted">This host has reported no facts yet.</p>
        : (
          <Fetched of={remote} what="the facts">
            {({ typed_facts: facts }) => (
              <>
                <Facts
                  items={[
                    ["Host name", facts.hostname],
                    ["System", describeSystem(facts)],
                    ["Architecture", facts.os?.arch],
                    ["Kernel", facts.kernel?.release],
                    ["CPUs", [facts.cpu?.count, facts.cpu?.model].filter(Boolean).join(" × ")],
                    ["Memory", describeMemory(facts)],
                    ["Package manager", facts.os?.pkg_mgr],
                    ["Init system", facts.os?.init_system],
                    ["Address", facts.network?.primary_ip],
                    ...(facts.network?.interfaces ?? []).slice(0, 10).map((
                      { name, ipv4 = [], ipv6 = [] },
                    ) => [`Interface ${name}`, [...ipv4, ...ipv6].join(", ")] as const),
                  ]}
                />
                <details>
                  <summary>All facts as JSON</summary>
                  <Code label="All facts" text={JSON.stringify(facts, null, 2)} />
                </details>
              </>
            )}
          </Fetched>
        )}
    </Card>
  );
}
