examples = []
foreach name : ['publish', 'consume', 'worker', 'request', 'reply', 'pool']
  examples += executable('example-' + name, name + '.c', include_directories: include_directories('../include'),
    link_with: libmailroom)
endforeach
