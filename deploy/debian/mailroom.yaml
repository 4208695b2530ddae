# The node that the service "mailroom" runs: alone, for programs on this machine.
# 'man 8 mailroomd' describes all settings.
# 'systemctl reload mailroom' applies changes.
node: n1
data: /var/lib/mailroom
run: /run/mailroom
listen: { client: 127.0.0.1:7400, cluster: 127.0.0.1:7410, admin: 127.0.0.1:7480 }
