<!-- Symbols for people who see; their meaning is also in the text beside them, or in `label`. -->
<script lang="ts" module>
  const PATHS = {
    overview: 'M3 12h4l2-7 4 14 2-7h6',
    topology: 'M2 9h6v6H2zM16 3h6v6h-6zM16 15h6v6h-6zM8 12c5 0 3-6 8-6M8 12c5 0 3 6 8 6',
    queue: 'M4 6h16M4 12h16M4 18h10',
    stream: 'M3 8c3-3 6-3 9 0s6 3 9 0M3 16c3-3 6-3 9 0s6 3 9 0',
    subscription: 'M5 19a14 14 0 0 1 14-14M5 19a8 8 0 0 1 8-8M5 19h.01',
    exchange: 'M4 12h6M10 12l8-7M10 12h10M10 12l8 7',
    topic: 'M4 5h16v4H4zM4 10h16v4H4zM4 15h16v4H4z',
    group: 'M8 11a3 3 0 1 0 0-6 3 3 0 0 0 0 6M16 11a3 3 0 1 0 0-6M2 20c0-4 2-6 6-6s6 2 6 6M17 14c3 0 5 2 5 6',
    message: 'M3 6h18v12H3zM3 7l9 6 9-6',
    'dead-letter': 'M3 6h18v12H3zM9 9l6 6M15 9l-6 6',
    connection: 'M9 7V3M15 7V3M7 7h10v4a5 5 0 0 1-10 0zM12 16v5',
    access: 'M14 11a4 4 0 1 0-3-3L3 16v4h4v-3h3v-3z',
    policy: 'M4 7h9M17 7h3M4 17h3M11 17h9M15 5v4M9 15v4',
    bridge: 'M2 15h20M6 19V6M18 19V6M6 7c3 6 9 6 12 0M12 12v3',
    settings:
      'M12 15a3 3 0 1 0 0-6 3 3 0 0 0 0 6M12 3v3M12 18v3M3 12h3M18 12h3M5.6 5.6l2.2 2.2M16.2 16.2l2.2 2.2M18.4 5.6l-2.2 2.2M7.8 16.2l-2.2 2.2',
    cluster:
      'M12 8a3 3 0 1 0 0-6 3 3 0 0 0 0 6M5 21a3 3 0 1 0 0-6 3 3 0 0 0 0 6M19 21a3 3 0 1 0 0-6 3 3 0 0 0 0 6M10.5 7.5l-4 8M13.5 7.5l4 8',
    memory: 'M3 7h18v9H3zM7 16v3M12 16v3M17 16v3M8 10v3M12 10v3M16 10v3',
    disk: 'M3 13l3-8h12l3 8v6H3zM3 13h18M7 16h.01M11 16h.01',
    code: 'M8 7l-5 5 5 5M16 7l5 5-5 5',
    guide: 'M12 6c-2-2-5-2-9-2v14c4 0 7 0 9 2 2-2 5-2 9-2V4c-4 0-7 0-9 2v14',
    search: 'M11 18a7 7 0 1 0 0-14 7 7 0 0 0 0 14M16 16l5 5',
    menu: 'M4 7h16M4 12h16M4 17h16',
    close: 'M6 6l12 12M18 6L6 18',
    copy: 'M9 9h11v11H9zM5 15H4V4h11v1',
    check: 'M5 12l5 5L20 7',
    warning: 'M12 3l10 18H2zM12 10v5M12 18h.01',
    more: 'M5 12h.01M12 12h.01M19 12h.01',
    plus: 'M12 5v14M5 12h14',
    lock: 'M6 11h12v9H6zM8 11V8a4 4 0 0 1 8 0v3',
    up: 'M7 14l5-5 5 5',
    down: 'M7 10l5 5 5-5',
    left: 'M14 7l-5 5 5 5',
    right: 'M10 7l5 5-5 5',
    user: 'M12 12a4 4 0 1 0 0-8 4 4 0 0 0 0 8M4 21c0-5 3-7 8-7s8 2 8 7',
    download: 'M12 4v11M7 11l5 5 5-5M4 20h16',
  } as const;

  export type IconName = keyof typeof PATHS;
</script>

<script lang="ts">
  interface Props {
    name: IconName;
    label?: string;
  }
  const { name, label }: Props = $props();
</script>

<svg
  class="icon"
  viewBox="0 0 24 24"
  role={label ? 'img' : undefined}
  aria-label={label}
  aria-hidden={label ? undefined : 'true'}
>
  <path d={PATHS[name]} />
</svg>
