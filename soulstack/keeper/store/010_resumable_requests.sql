-- SPDX-License-Identifier: AGPL-3.0-or-later

-- The request restarts the agent, so it is sent again to the next agent process.
alter table run_requests add column is_resumable boolean not null default false;
