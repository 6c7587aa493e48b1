# yaml-language-server: $schema=../../jobs.schema.json
Configurations:
  greet:
    Image: busybox:1
    Command: [echo, hello]
    Resources:
      Limits: {cpu: 500m, memory: 32Mi}
  fetch:
    Image: busybox:1
    Command: [wget, -q, -Y, "off", -O, "-", http://site:8080]
    DependsOn: [site]

Schedules:
  greet:
    - Schedule: "*/5 * * * *"
      Args: ["from the schedule"]
