// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

import assert from "node:assert/strict";
import { REAPER_LEASE } from "../../soulstack/keeper/reaper/reaper.ts";
import type { Keeper } from "../../soulstack/keeper/serve.ts";
import { addHost, dumpRows, until } from "./agents.ts";
import { stackTest } from "./harness.ts";

/** Rows whose key starts with "dead" must be deleted, and all other rows must be kept. */
const ROWS = `
create function ago(days int) returns timestamptz as 'select now() - make_interval(days => days)' language sql;
insert into souls (sid, transport, status, last_seen_at) values
  ('dead', 'agent', 'disconnected', ago(31)), ('recent', 'agent', 'connected', ago(29)),
  ('member', 'agent', 'expired', ago(31)), ('invited', 'agent', 'expired', ago(31)),
  ('certified', 'agent', 'connected', ago(31)), ('ssh', 'ssh', 'disconnected', ago(31)),
  ('revoked', 'agent', 'revoked', ago(31));
insert into bootstrap_tokens (token_hash, sid, expires_at, used_at) values
  ('dead-unused', 'member', ago(2), null), ('open', 'invited', ago(-1), null),
  ('dead-used', 'member', ago(91), ago(91)), ('used', 'member', ago(89), ago(89));
insert into soul_seeds (fingerprint, sid, serial, status, expires_at, issued_by) values
  ('dead', 'member', '', 'superseded', ago(91), ''), ('valid', 'certified', '', 'active', ago(-1), '');
insert into services (name, git, ref) values ('app', '', '');
insert into incarnations (name, service, ref, commit, state_schema_version, spec, last_run)
  values ('app', 'app', '', '', 1, '{}', 'last');
insert into incarnation_members (incarnation, sid) values ('app', 'member');
insert into runs (apply_id, kind, service, scenario, ref, commit, is_dry, input, status, finished_at)
  select id, 'scenario', '', '', '', '', false, '{}', 'failed', ago(days)
  from (values ('dead', 31), ('last', 31), ('recent', 29)) as given(id, days);
insert into state_history
  (history_id, incarnation, run, scenario, is_migration, state_before, state_after, created_at)
  select case when n between 51 and 59 then 'dead' else '' end || n, 'app', '', '', n = 60, '{}', '{}', ago(n)
  from generate_series(1, 60) n;
insert into audit_log (id, event, source, payload, created_at) values
  ('dead', '', 'api', '{}', ago(366)), ('recent', '', 'api', '{}', ago(364));`;

async function metric({ fleet }: Keeper, name: string): Promise<number> {
  return (await fleet.metrics.getSingleMetric(`keeper_reaper_${name}`)?.get())?.values[0]?.value ??
    0;
}

stackTest("the Reaper", async (stack, t) => {
  const { sql } = stack;
  const start = (kid: string, more = {}) =>
    stack.startKeeper(kid, { reaper: { interval: "100ms", batch_size: 4, ...more } });
  const turn = (keeper: Keeper) =>
    until("a cleanup pass has run", async () => await metric(keeper, "rule_executions_total") > 1);
  const readKeys = async () =>
    (await sql`select sid from souls union all select token_hash from bootstrap_tokens
      union all select fingerprint from soul_seeds union all select apply_id from runs
      union all select history_id from state_history
      union all select id from audit_log where event = ''`).map(({ sid }) => String(sid)).sort();
  const { fleet } = await start("bystander", { enabled: false });
  await addHost(stack, fleet, "here.example.org");
  await sql.unsafe(ROWS).simple();
  const living = (await readKeys()).filter((key) => !key.startsWith("dead"));

  await t.step("a dry run counts rows and deletes nothing", async () => {
    const [before, keeper] = [await dumpRows(stack), await start("dry", { dry_run: true })];
    await turn(keeper);
    await keeper.close();
    assert.equal(await dumpRows(stack), before);
    assert.match(
      stack.logs.join(""),
      /"state_history","count":9,"msg":"dry run: cleanup would delete rows"/,
    );
  });

  const a = await start("a", { rules: { audit: { enabled: false } } });
  await t.step("S25: each enabled rule deletes its expired rows and no others", async () => {
    await turn(a);
    assert.deepEqual(await readKeys(), [...living, "dead"].sort());
    const rows = await sql`select status, last_seen_by from souls
      where sid in ('certified', 'here.example.org', 'recent', 'revoked') order by sid`.values();
    assert.equal(rows.join(" "), "disconnected, connected,bystander expired, revoked,");
  });

  await t.step(
    "S26: another instance takes over only after the lease of a dead Reaper has expired",
    async () => {
      const b = await start("b");
      const turns = await metric(a, "rule_executions_total");
      await until(
        "more cleanup passes have finished",
        async () => await metric(a, "rule_executions_total") > turns + 3,
      );
      await fleet.redis.set(REAPER_LEASE, "killed");
      await until(
        "the first instance has lost the lease",
        async () => await metric(a, "lease_held") === 0,
      );
      await a.close();
      assert.deepEqual([
        await fleet.redis.get(REAPER_LEASE),
        await metric(b, "rule_executions_total"),
      ], ["killed", 0]);
      await fleet.redis.pexpire(REAPER_LEASE, 1);
      await turn(b);
      assert.deepEqual(await readKeys(), living);
    },
  );
});
