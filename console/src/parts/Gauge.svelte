<!-- How much of a limit is used. -->
<script lang="ts">
  interface Props {
    label: string;
    used: number;
    limit: number;
    isAlarm?: boolean;
    text: string;
  }
  const { label, used, limit, isAlarm = false, text }: Props = $props();
</script>

<div>
  <span class="label">{label}</span>
  <meter
    aria-label={label}
    min="0"
    max={Math.max(limit, 1)}
    value={Math.min(used, limit)}
    class={{ alarm: isAlarm || used > limit }}
  ></meter>
  <span class="text">{text}</span>
</div>

<style>
  div {
    display: grid;
    align-content: start;
    gap: 0.3rem;
  }
  .label {
    font-weight: 600;
  }
  .text {
    color: var(--ink-2);
  }
  meter {
    appearance: none;
    width: 100%;
    height: 0.5rem;
    border: none;
    border-radius: 0.25rem;
    background: var(--sunken);
  }
  meter::-webkit-meter-bar {
    height: 0.5rem;
    border: none;
    border-radius: 0.25rem;
    background: var(--sunken);
  }
  meter::-webkit-meter-optimum-value {
    border-radius: 0.25rem;
    background: var(--accent);
  }
  meter::-moz-meter-bar {
    border-radius: 0.25rem;
    background: var(--accent);
  }
  meter.alarm::-webkit-meter-optimum-value {
    background: var(--bad);
  }
  meter.alarm::-moz-meter-bar {
    background: var(--bad);
  }
</style>
