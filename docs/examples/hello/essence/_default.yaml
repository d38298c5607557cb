footer: Made by Soul Stack
settings: { cache_seconds: 0, log_level: debug }
