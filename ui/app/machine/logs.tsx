// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Streams the kernel and service logs of a machine. The server stores the kernel log, so it is
 * available while the machine is offline.
 *
 * @module
 */

import { memo, type ReactNode, useEffect, useLayoutEffect, useMemo, useRef, useState } from "react";
import { TalosService } from "../../../resources/talos_cache/runtime.ts";
import { readableLine } from "../../../resources/text/log_line.ts";
import { mapRemote, type Remote } from "../../core/connection/remote.ts";
import { useParam } from "../../core/hooks/host.ts";
import { useMachineLog } from "../../core/hooks/log.ts";
import { Button, CopyButton } from "../../core/parts/button.tsx";
import { FilterField, Select } from "../../core/parts/form.tsx";
import { Empty, Load } from "../../core/parts/load.tsx";
import { count, formatNumber } from "../../core/text/format.ts";
import { matching } from "../../core/text/matching.ts";
import { visible } from "../../core/text/safe.ts";
import { download } from "../../core/text/transfer.ts";
import { highlight, isAtLeast, levelOf } from "./log_colors.ts";
import { type MachineProps, ownId, useCopies } from "./machine_hooks.ts";
import { useServiceLog } from "./service_log.ts";

/** The number of lines that a log shows. */
export const TAIL = 1_000;

/** Renders the Logs tab. */
export function MachineLogs({ machine }: MachineProps) {
  const { metadata: { id }, spec } = machine;
  const [source, setSource] = useParam("log", "kernel");
  const services = useCopies(TalosService, id).value?.map(ownId) ?? [];
  const picker = (
    <Select
      inline
      label="Log of"
      value={source}
      onChange={setSource}
      options={[...new Set(["kernel", ...services, source])]}
    />
  );
  const kernel = useMachineLog(id, TAIL);
  const readable = useMemo(() => mapRemote(kernel, (lines) => lines.map(readableLine)), [kernel]);
  const service = useServiceLog(machine, source === "kernel" ? "" : source, TAIL);
  return (
    <LogView
      of={source === "kernel" ? readable : service}
      name={`${spec.network?.hostname || id}-${source}`}
      picker={picker}
    />
  );
}

const LEVELS = [
  { value: "", label: "All levels" },
  { value: "warning", label: "Warnings and errors" },
  { value: "error", label: "Errors" },
];

const LogLine = memo(function LogLine({ line, filter }: { line: string; filter: string }) {
  return (
    <div className={levelOf(line)}>
      {highlight(line, filter).map(({ text, kind }, at) =>
        kind === "match"
          ? <mark key={at}>{text}</mark>
          : kind === "text"
          ? text
          : <span key={at} className={`log-${kind}`}>{text}</span>
      )}
    </div>
  );
});

/** Keys each line by its text, so that appending a line renders only that line. */
function LogLines({ lines, filter }: { lines: readonly string[]; filter: string }) {
  const seen = new Map<string, number>();
  return (
    <>
      {lines.map((line) => {
        seen.set(line, (seen.get(line) ?? 0) + 1);
        return <LogLine key={`${seen.get(line)} ${line}`} line={line} filter={filter} />;
      })}
      {lines.length === 0 && <span className="muted">No line matches the filter.</span>}
    </>
  );
}

/** Renders the last lines of a log, with filters. `picker` chooses the log. */
export function LogView(
  { of, name, picker }: { of: Remote<readonly string[]>; name: string; picker: ReactNode },
) {
  const [[filter, setFilter], [level, setLevel]] = [useParam("q"), useParam("level")];
  // While paused or scrolled up, show a frozen copy of the lines.
  const [held, hold] = useState<readonly string[]>();
  useEffect(() => hold(undefined), [name]);
  const all = held ?? of.value;
  const lines = useMemo(
    () =>
      (all ?? []).slice(-TAIL).map((line) => visible(line.replaceAll("\t", "  "))).filter(
        matching(filter),
      ).filter((line) => isAtLeast(line, level)),
    [all, filter, level],
  );
  const box = useRef<HTMLDivElement>(null);
  useLayoutEffect(() => {
    if (held === undefined) box.current?.scrollTo(0, box.current.scrollHeight);
  }, [lines, held]);
  const text = `${lines.join("\n")}\n`;
  return (
    <>
      <div className="row">
        {picker}
        <Select inline label="Level" value={level} onChange={setLevel} options={LEVELS} />
        <FilterField
          label="Filter lines"
          placeholder="Filter: word, !excluded"
          value={filter}
          onChange={setFilter}
        />
        <span className="muted">
          {(filter || level) && `${formatNumber(lines.length)} of `}
          {count(Math.min(TAIL, all?.length ?? 0), "line")}
        </span>
        <Button label={held ? "Follow" : "Pause"} run={() => hold(held ? undefined : all)} />
        <CopyButton text={text} />
        <Button label="Download" run={() => download(`${name}.log`, text)} />
      </div>
      <Load
        of={of}
        what="the log"
        empty={<Empty title="No log lines yet">Log lines appear here as they are written.</Empty>}
      >
        {() => (
          <div
            className="machine-log mono"
            role="log"
            aria-live="off"
            aria-label="Log"
            tabIndex={0}
            ref={box}
            onScroll={({ currentTarget: at }) =>
              at.scrollHeight - at.scrollTop - at.clientHeight > 40 && hold(all)}
          >
            <LogLines lines={lines} filter={filter} />
          </div>
        )}
      </Load>
    </>
  );
}
