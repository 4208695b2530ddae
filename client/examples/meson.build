# Not libuv.c and handles.cpp: the product needs neither libuv nor a C++ compiler. tests/system/library/installed_test.py builds them.
examples = {}
foreach name : ['publish', 'consume', 'worker', 'request', 'reply', 'pool', 'prefork']
  examples += {name: executable('example-' + name, name + '.c', include_directories: include_directories('../include'),
    link_with: libmailroom)}
endforeach
