// SPDX-License-Identifier: AGPL-3.0-or-later

/** Components that safely display untrusted text, code blocks, times, links and labels. @module */

import { type ReactNode, useEffect, useState } from "react";
import { useShell } from "../hooks/shell.ts";
import { visible } from "../text/safe.ts";
import { ago } from "../text/format.ts";
import { CopyButton } from "./button.tsx";
import { YamlText } from "./yaml_text.tsx";

/** Displays text with control characters escaped and its writing direction isolated. */
export function Text(
  { value, mono, lines = false }: { value: string; mono?: boolean; lines?: boolean },
) {
  return (
    <bdi className={mono ? "mono" : lines ? "lines" : undefined}>{visible(value, { lines })}</bdi>
  );
}

/** Wraps a plain string in `Text`, because strings are treated as untrusted. */
export function shown(content: ReactNode): ReactNode {
  return typeof content === "string" ? <Text value={content} /> : content;
}

/** Browsers need seconds to lay out longer text. */
const MAX_CODE_CHARS = 200_000;

/** Keeps the lines of a command from breaking after the hyphens of a flag. */
function keepFlagsWhole(text: string): ReactNode {
  if (text.length > 2_000) return text;
  return text.split(/(?<= )(--?[a-z][a-z-]{0,30})/).map((part, at) =>
    at % 2 === 0 ? part : <span key={at} className="flag">{part}</span>
  );
}

/** A block of commands, YAML or keys. */
export function Code(
  { text, label, copy = true, yaml = false }: {
    text: string;
    label: string;
    copy?: boolean;
    yaml?: boolean;
  },
) {
  const escaped = visible(text.slice(0, MAX_CODE_CHARS), { lines: true });
  return (
    <div className="code">
      <pre tabIndex={0} role="group" aria-label={visible(label)}>
        {yaml ? <YamlText text={escaped} /> : keepFlagsWhole(escaped)}
        {text.length > MAX_CODE_CHARS && "\n… (truncated; Copy gets all)"}
      </pre>
      {copy && <CopyButton text={text} />}
    </div>
  );
}

/** Shows a relative time, with the exact time on hover. Renders nothing for 0. */
export function Time({ ms }: { ms: number }) {
  const [, setTick] = useState(0);
  useEffect(() => {
    const timer = setInterval(() => setTick(Date.now()), 10_000);
    return () => clearInterval(timer);
  }, []);
  const date = new Date(ms);
  if (!(date.getTime() > 0)) return null;
  return <time dateTime={date.toISOString()} title={date.toString()}>{ago(ms, Date.now())}</time>;
}

/** A link that navigates without reloading the page. */
export function Link({ to, children, isCurrent, className }: {
  to: string;
  children: ReactNode;
  isCurrent?: boolean;
  className?: string;
}) {
  const { href, navigate } = useShell();
  return (
    <a
      href={href(to)}
      className={className}
      aria-current={isCurrent ? "page" : undefined}
      onClick={(event) => {
        if (event.ctrlKey || event.metaKey || event.shiftKey || event.altKey) return;
        event.preventDefault();
        navigate(to);
      }}
    >
      {shown(children)}
    </a>
  );
}

/** Labels as chips. */
export function Labels({ labels }: { labels: Readonly<Record<string, string>> }) {
  return (
    <span className="labels">
      {Object.entries(labels).sort().map(([key, value]) => (
        <Text key={key} value={value === "" ? key : `${key}=${value}`} />
      ))}
    </span>
  );
}
