-- SPDX-License-Identifier: AGPL-3.0-or-later

-- The end of what a command printed. It is encrypted, because masking cannot find every secret.
alter table task_results add column sealed_output text;
